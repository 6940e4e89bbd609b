#!/bin/sh
# Exits with 1 unless each transfer that was confirmed or has entries has exactly two entries, which cancel out.
wrong=$(
    psql -XqAt -h "$1" -U postgres -v ON_ERROR_STOP=1 <<'SQL'
create temporary table confirmed (transfer text);
\copy confirmed from confirmed
select format('transfer %s has %s entries', transfer, count(amount))
from confirmed full join entries using (transfer)
group by transfer having count(amount) <> 2 or sum(amount) <> 0;
SQL
) || exit 2
[ -z "$wrong" ] || { echo "$wrong"; exit 1; }
