//! Fisher's exact test.

/// The one-sided p-value for the first group's rate being the higher. Each group is its hits and its size.
pub(super) fn p_value([hits, size]: [u32; 2], [other_hits, other_size]: [u32; 2]) -> f64 {
    let all_hits = hits + other_hits;
    let ln_total = ln_binomial(size + other_size, all_hits);
    (hits..=size.min(all_hits))
        .map(|own| {
            (ln_binomial(size, own) + ln_binomial(other_size, all_hits - own) - ln_total).exp()
        })
        .sum()
}

fn ln_binomial(n: u32, k: u32) -> f64 {
    (0..k)
        .map(|i| (f64::from(n - i) / f64::from(i + 1)).ln())
        .sum()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_tea_tasting_experiment_has_fishers_values() {
        for (hits, cases) in [(4, 1.0), (3, 17.0), (0, 70.0)] {
            assert!((super::p_value([hits, 4], [4 - hits, 4]) - cases / 70.0).abs() < 1e-12);
        }
    }
}
