# shellcheck shell=sh
# A correct set whose only means of durability is sync(2), which Linux does not pass on to FUSE.

# Prints a number from the request in $line.
field() {
    rest=${line#*\""$1"\":}
    echo "${rest%%[!0-9]*}"
}

: >>elements
echo '{"type":"ready"}'
while read -r line; do
    value=
    case $line in
    *'"add"'*) field value >>elements && sync ;;
    *) value=",\"value\":[$(paste -s -d , elements)]" ;;
    esac
    echo "{\"id\":$(field id),\"type\":\"ok\"$value}"
done
