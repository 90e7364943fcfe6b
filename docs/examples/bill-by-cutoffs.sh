#!/bin/sh
# Bills April without saved invoices: each bill counts only the events that arrived before its cutoff, here 2 May.
# Billing began in March, and the previous cutoff was 2 April. Define the totals `usage` and `late` as in
# `tidemark table --help`.
#
# These queries notice less than `tidemark invoice`. They do not report events with a wrong date, and do not suit
# imported history, which arrives at the time of the import. They do not correct a billed period after a void, an
# erasure, a restore or a change of the total. They also miss an event that is stored over a minute after its time of
# arrival, such as a replayed dead letter.
#
# To replace this script with saved invoices:
#
# 1. Bill the next period with `tidemark invoice` and --first, from the total `usage`.
# 2. Keep running the query of `late` for as long as you expect late events of the periods that the script billed. Keep
#    its --to at the date on which step 1's period begins. Advance --arrived-from and --arrived-to with each run, as
#    before.
# 3. Later invoices fail for those late events, with the cause `misdated`. Accept it once that query has billed them.
set -e

# The events of April.
tidemark query calls usage --from 2026-04-01 --to 2026-05-01 --arrived-to 2026-05-02 --by customer --strict

# The late events of all earlier periods.
tidemark query calls late --from 2026-03-01 --to 2026-04-01 --arrived-from 2026-04-02 --arrived-to 2026-05-02 \
  --by customer --strict
