#!/bin/sh
# Copies damaged or missing ops of a SQLite log from a backup. First change the two files below to yours, and the stream
# and the seqs to those that `tidemark log verify` names. Then run `sh repair-log.sh pack` or `sh repair-log.sh ops`.
case $1 in
  pack)
    # If a pack is damaged, pulls of its ops fail, and the fold-worker parks them. Afterwards retry the parked ops, or
    # rebuild the view. If this prints nothing, the backup lacks the pack, or retention has shortened the pack since.
    sqlite3 data/relay.sqlite "ATTACH '/backups/today/relay.sqlite' AS copy; PRAGMA secure_delete = ON;
      UPDATE stream_rows AS live SET pack = old.pack, pack_bytes = old.pack_bytes FROM copy.stream_rows old
      WHERE (old.stream_id, old.seq, old.pack_ops) = (live.stream_id, live.seq, live.pack_ops)
        AND live.stream_id = '0.events' AND live.seq = 40 RETURNING seq"
    ;;
  ops)
    # If `verify` says that ops are missing, this copies their rows. Afterwards rebuild the view. In a log without packs
    # the table is stream_ops.
    sqlite3 data/relay.sqlite "ATTACH '/backups/today/relay.sqlite' AS copy;
      INSERT INTO stream_rows SELECT * FROM copy.stream_rows WHERE stream_id = '0.events' AND seq BETWEEN 17 AND 40"
    ;;
  *)
    echo 'usage: sh repair-log.sh pack|ops' >&2
    exit 2
    ;;
esac
