#!/bin/sh
# Gives a Postgres log its triggers and unique indexes back. "Restore triggers and indexes" in docs/operating/repair.md
# has the steps before and after. It needs two variables:
#
#   DATABASE_URL  the damaged database, as the owner of its tables
#   INTACT_URL    the old database, or a new one where the services have started once
set -e
: "${DATABASE_URL:?}" "${INTACT_URL:?}"

# Without its indexes, the log may have stored an op twice. Deleting the second copy would leave a gap that looks like
# lost data, so this sets its `domain` to `duplicate`, which no total counts. Your consumers and webhook receivers must
# skip such ops. `tidemark doctor` reports them as not folded.
#
# If the tables cut_ops and stream_lifetimes do not exist, delete the line that reads them.
psql --single-transaction --set ON_ERROR_STOP=1 --file - "$DATABASE_URL" <<'SQL'
DELETE FROM stream_ops a USING stream_ops b
WHERE (a.stream_id, a.seq, a.op_id) = (b.stream_id, b.seq, b.op_id) AND a.ctid > b.ctid;
UPDATE stream_ops SET domain = 'duplicate', op_type = 'duplicate', op_id = 'duplicate-' || seq
WHERE (stream_id, seq) IN (
  SELECT stream_id, seq FROM stream_ops EXCEPT SELECT stream_id, min(seq) FROM (
    SELECT stream_id, op_id, seq FROM stream_ops
    UNION ALL SELECT stream_id, op_id, seq FROM cut_ops JOIN stream_lifetimes ON number = stream
  ) known GROUP BY stream_id, op_id);
DELETE FROM stream_changes;
INSERT INTO stream_changes SELECT stream_id, pg_current_xact_id() FROM stream_ops GROUP BY 1;
ALTER TABLE stream_ops ENABLE TRIGGER USER;
SQL

# Copies the definitions of the schema. Change `public` if your tables are in another one. Ignore errors about existing
# objects and primary keys.
pg_dump --schema-only --schema=public "$INTACT_URL" | psql "$DATABASE_URL"
