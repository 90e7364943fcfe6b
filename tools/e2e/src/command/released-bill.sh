#!/usr/bin/env bash
# Usage: bill.sh YYYY-MM [--accept CAUSE=COUNT]. Bills the period that ends on the 17th of that month.
set -euo pipefail
first=2026-03-17 # the start of all billing
month=$1
shift
months=$(( ${month%-*} * 12 + 10#${month#*-} - 2 ))
previous=$(printf '%d-%02d' $(( months / 12 )) $(( months % 12 + 1 )))
options=(--arrived-to "$month-18" --by customer --wait --strict --json "$@")

{
  tidemark query calls usage --from "$previous-17" --to "$month-17" "${options[@]}"
  if [[ $first < $previous-17 ]]; then
    tidemark query calls late --from "$first" --to "$previous-17" --arrived-from "$previous-18" "${options[@]}" |
      sed 's/^{/{"late":true,/'
  fi
} > "draft-$month.ndjson"
mv "draft-$month.ndjson" "invoice-$month.ndjson"
