#!/bin/sh
# Pushes the ops of a split table from a restored copy (port 9001) back to production (port 8787). Change the stream and
# the number of partitions, here 2. "Undo a wrong erasure" in docs/operating/repair.md has the steps before and after.
#
# For an empty stream `push` says "no ops", which is harmless. Afterwards, run `tidemark log verify 0.rides` on
# production. If an event from before the split was resent since the erasure, it now counts twice, and `verify`
# names it.
tidemark pull 0.rides --old-stream --json --relay http://127.0.0.1:9001 > old.ndjson
tidemark push 0.rides old.ndjson --old-stream --relay http://127.0.0.1:8787
for n in 1 2; do
  tidemark pull "0.rides~${n}of2" --json --relay http://127.0.0.1:9001 > part.ndjson
  tidemark push "0.rides~${n}of2" part.ndjson --relay http://127.0.0.1:8787
done
