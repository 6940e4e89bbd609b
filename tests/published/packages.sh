# shellcheck shell=bash
# Package installers for the recipes in systems/*/install.sh. Each installs into the working directory.

# go_program NAME MODULE VERSION: builds the module's main package as bin/NAME.
# `go install` would reject a module that has `replace` directives, as etcd does.
go_program() {
    go mod init release
    go mod edit -require "$2@v$3"
    CGO_ENABLED=0 go build -mod=mod -ldflags='-s -w' -o "bin/$1" "$2"
}

# conda_package NAME VERSION
conda_package() {
    micromamba create --quiet --yes --prefix "$PWD/conda" --override-channels --channel conda-forge "$1==$2"
    ln -s conda/bin bin
}

# maven_jars GROUP:ARTIFACT:VERSION...: copies these jars, without their dependencies, into lib/.
maven_jars() {
    local artifact
    for artifact; do
        mvn --quiet --batch-mode dependency:copy -Dartifact="$artifact" -DoutputDirectory="$PWD/lib"
    done
}

# java_classes SOURCE...: compiles against lib/, into lib/.
java_classes() {
    javac -Xlint:all,-path,-classfile -Werror -proc:none -cp 'lib/*' -d lib "$@"
}

# java_launcher NAME ARGUMENT...: writes bin/NAME, which starts a small JVM with lib/ as its class path.
java_launcher() {
    mkdir -p bin
    {
        echo '#!/bin/bash'
        printf '%q ' exec java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData \
            -cp "$PWD/lib:$PWD/lib/*" "${@:2}"
        echo '"$@"'
    } >"bin/$1"
    chmod +x "bin/$1"
}

# python_packages REQUIREMENT...: installs into lib/, and writes bin/release-python, an interpreter that finds them.
python_packages() {
    python3 -m pip install --quiet --disable-pip-version-check --target lib "$@"
    mkdir -p bin
    printf '#!/bin/bash\nPYTHONPATH=%q exec %q "$@"\n' "$PWD/lib" \
        "$(python3 -c 'import sys; print(sys.executable)')" >bin/release-python
    chmod +x bin/release-python
}
