(() => {
  // What is wrong with the looks of the page of `watch`, a sentence each.
  const wrong = [], root = document.documentElement;
  if (root.scrollWidth > root.clientWidth) wrong.push("the page is wider than the screen");
  const stage = document.getElementById("stage").getBoundingClientRect();
  const boxes = [...document.querySelectorAll("[data-node]")].map((node) => [node.dataset.node, node.getBoundingClientRect()]);
  for (const [name, box] of boxes) {
    if (box.left < stage.left || box.right > stage.right || box.top < stage.top || box.bottom > stage.bottom) wrong.push(`${name} is cut off`);
    const covers = ([other, its]) => other !== name && box.left < its.right && its.left < box.right && box.top < its.bottom && its.top < box.bottom;
    if (boxes.some(covers)) wrong.push(`${name} covers another node`);
  }

  const linear = (name) => getComputedStyle(root).getPropertyValue(`--${name}`).match(/\w\w/g)
    .map((digits) => parseInt(digits, 16) / 255).map((part) => part <= 0.04045 ? part / 12.92 : ((part + 0.055) / 1.055) ** 2.4);
  const times = (matrix, colour) => matrix.map((row) => Math.max(row.reduce((sum, factor, place) => sum + factor * colour[place], 0), 0));
  const XYZ = [[0.4339, 0.3762, 0.1899], [0.2126, 0.7152, 0.0722], [0.0178, 0.1095, 0.8727]];
  // The contrast that WCAG 2 demands of text.
  for (const name of ["text", "faint", "ok", "bad", "doubt"]) {
    const [darker, lighter] = [name, "panel"].map((one) => times(XYZ, linear(one))[1] + 0.05).sort((a, b) => a - b);
    if (lighter / darker < 4.5) wrong.push(`${name} is hard to read`);
  }

  // Machado, Oliveira and Fernandes 2009, at full severity.
  const EYES = {
    protanopia: [[0.152, 1.053, -0.205], [0.115, 0.786, 0.099], [-0.004, -0.048, 1.052]],
    deuteranopia: [[0.367, 0.861, -0.228], [0.280, 0.673, 0.047], [-0.012, 0.043, 0.969]],
    tritanopia: [[1.256, -0.077, -0.179], [-0.078, 0.931, 0.148], [0.005, 0.691, 0.304]],
  };
  const lab = (colour) => {
    const [x, y, z] = times(XYZ, colour).map(Math.cbrt);
    return [116 * y, 500 * (x - y), 200 * (y - z)];
  };
  for (const [eyes, matrix] of Object.entries(EYES)) {
    for (const group of [["ok", "bad"], ["ok", "doubt"], ["s1", "s2", "s3", "s4", "s5"]]) {
      for (const [one, other] of group.flatMap((one, place) => group.slice(0, place).map((other) => [one, other]))) {
        const [a, b] = [one, other].map((name) => lab(times(matrix, linear(name))));
        if (Math.hypot(...a.map((part, place) => part - b[place])) < 15) wrong.push(`${one} and ${other} are alike with ${eyes}`);
      }
    }
  }
  return wrong;
})()
