"""Queries a total over HTTP. The rows count every event that was acknowledged before the call, or the call fails.

As a script, it prints one line of JSON for each row, with numbers as strings. A failure prints no rows, and exits
with 1. A token is read from TIDEMARK_TOKEN, and needs `read` on the table and `observe` on its tenant.

    python3 complete_query.py calls usage by=customer from=2026-04-01 to=2026-05-01

As a module, it returns the rows with every number as a Decimal, or raises QueryFailed:

    tidemark = Tidemark(relay="http://127.0.0.1:8787", fold="http://127.0.0.1:8789", token=token)
    rows = tidemark.query("calls", "usage", {"by": "customer", "from": "2026-04-01", "to": "2026-05-01"})

It is stricter than `tidemark query --strict`: a reject or dead letter of the table fails it whatever its date, and
warnings cannot be accepted. It only reads and does not retry, so run it again after a failure. It does not check that
the range has ended, and a later call also counts the events that arrived meanwhile.

It needs Python 3.10 or newer, and no packages.
"""

import argparse
import json
import os
import sys
import time
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from decimal import Decimal
from http.client import HTTPException
from typing import Any
from urllib.error import HTTPError
from urllib.parse import quote, urlencode
from urllib.request import Request, urlopen

JsonObject = dict[str, Any]

# Bounds of arrival are left out, because a cutoff needs a further wait until it has passed on every clock.
PARAMETERS = ("from", "to", "window", "by", "distinct", "where", "order")
DEAD_LETTERS_FIX = "replay them; if that fails, send each again with a new id before you drop it"
POLL_SECONDS = 0.2
CLOCK_SKEW_SECONDS = 1
FOLD_WAIT_SECONDS_MAX = 55
REQUEST_TIMEOUT_SECONDS = 600


class QueryFailed(Exception):
    """There is no result that is known to be complete. `status` is the HTTP status, if a request was refused."""

    def __init__(self, message: str, status: int | None = None) -> None:
        super().__init__(message)
        self.status = status


@dataclass(frozen=True)
class Tidemark:
    """The relay and the fold-worker must belong to the same deployment, and the relay must run the intake."""

    relay: str
    fold: str
    tenant: str = "0"
    token: str | None = field(default=None, repr=False)
    # How long to wait for the queue, and then again for the fold.
    wait_seconds: int = FOLD_WAIT_SECONDS_MAX
    # The times of queue losses and restores whose events you have sent again, as the failure names them.
    resent_losses: Collection[str] = ()

    def query(self, table: str, total: str, parameters: Mapping[str, str]) -> list[JsonObject]:
        for name in parameters:
            if name not in PARAMETERS:
                raise QueryFailed(f"the parameter {name!r} is not supported: use {', '.join(PARAMETERS)}")

        # Keep this order. An event moves from the queue to the log, perhaps by way of the dead letters. The checks
        # follow it, so it cannot move to a place that has already been checked.
        stream = f"{escape_name(self.tenant)}.{escape_name(table)}"
        self._wait_for_queue()
        self._check_dead_letters(table)
        self._check_rejects_and_losses(table, stream)
        self._check_rebuild(stream)
        return self._read_total(stream, total, parameters)

    def _wait_for_queue(self) -> None:
        """Waits until the queue is empty, or has only events that are newer than this call."""
        started = time.monotonic()
        while True:
            waited = time.monotonic() - started
            queue = self._get(self.relay, ["intake", self.tenant])
            # An age of 0 proves nothing, because a relay whose clock is behind reports it too.
            has_only_newer = 0 < float(queue["oldest_ms"]) / 1000 < waited - CLOCK_SKEW_SECONDS
            if queue["pending"] == 0 or has_only_newer:
                return
            if waited >= self.wait_seconds:
                raise QueryFailed(f"events are still queued ({queue['pending']}): try again, or run tidemark doctor")
            time.sleep(POLL_SECONDS)

    def _check_dead_letters(self, table: str) -> None:
        for letter in self._list_dead_letters():
            if letter["table"] in (table, f"{table}_rejected"):
                raise QueryFailed(f"{table} has dead letters: see tidemark dlq list, and {DEAD_LETTERS_FIX}")

    def _list_dead_letters(self) -> Iterator[JsonObject]:
        after = 0
        while after is not None:
            try:
                page = self._get(self.relay, ["dead-letters", self.tenant], {"after": after})
            except QueryFailed as error:
                if error.status == 404 and after == 0:
                    return  # The tenant has no queue yet.
                raise
            yield from page["dead_letters"]
            after = page["next"]

    def _check_rejects_and_losses(self, table: str, stream: str) -> None:
        intake = self._get(self.relay, ["intake", self.tenant, table])
        if intake["has_rejects"]:
            raise QueryFailed(
                f"{table} has rejects: review and import the output of "
                f"tidemark table rejects {table} print --new-ids --skip-retries, "
                f"and then run tidemark erase {stream}_rejected"
            )
        if intake["former_dead_letters"]:
            raise QueryFailed(f"the former broker has dead letters: set TIDEMARK_BROKER to it, and {DEAD_LETTERS_FIX}")
        if "unread_queues" in intake:
            raise QueryFailed("another broker may hold events: see docs/operating/alerts.md#tidemarkqueuewaiting")
        losses = [("the queue", loss) for loss in intake["queue_losses"]]
        losses += [("another broker", intake["stranded_at"])] if "stranded_at" in intake else []
        losses += [("a restore of the log", loss) for loss in intake.get("restores", [])]
        for cause, loss in losses:
            if loss not in self.resent_losses:
                raise QueryFailed(
                    f"{cause} may have lost events before {loss}: "
                    "send them again, except voided and erased ones, "
                    "and give that time as --resent-loss, or in resent_losses"
                )

    def _check_rebuild(self, stream: str) -> None:
        """A rebuild may be the repair of a wrong total. The watermark of a split table covers all its partitions."""
        if self._get(self.fold, ["streams", stream, "watermark"])["build"] is not None:
            raise QueryFailed(f"{stream} is being rebuilt: try again when tidemark status shows that this has ended")

    def _read_total(self, stream: str, total: str, parameters: Mapping[str, str]) -> list[JsonObject]:
        # With `head`, the fold-worker responds once it has counted the log of every partition, or else with a 504.
        wait = {"min_seq": "head", "wait": min(self.wait_seconds, FOLD_WAIT_SECONDS_MAX)}
        result = self._get(self.fold, ["streams", stream, "totals", total], {**parameters, **wait})
        if result["warnings"]:
            raise QueryFailed("; ".join(warning["message"] for warning in result["warnings"]))
        if result.get("rebuilding"):
            raise QueryFailed(f"a rebuild is about to replace {total}: try again")
        if result["scope"].get("old_format"):
            raise QueryFailed(f"{total} is too old to report missing amounts: run tidemark fold rebuild {stream}")
        return result["rows"]

    def _get(self, service: str, segments: list[str], parameters: Mapping[str, object] | None = None) -> JsonObject:
        path = "/".join(quote(segment, safe="") for segment in segments)
        url = f"{service.rstrip('/')}/v1/{path}"
        try:
            request = Request(f"{url}?{urlencode(parameters or {})}")
            if self.token:
                request.add_unredirected_header("Authorization", f"Bearer {self.token.strip()}")
            with urlopen(request, timeout=REQUEST_TIMEOUT_SECONDS) as response:
                return json.load(response, parse_float=Decimal, parse_int=Decimal)
        except HTTPError as error:
            body = error.read().decode(errors="replace")
            raise QueryFailed(f"GET {url}: {error.code} {body}", error.code) from error
        except (OSError, HTTPException, ValueError) as error:
            raise QueryFailed(f"GET {url}: {error}") from error


def escape_name(name: str) -> str:
    """Spells a tenant or table as in the id of a stream, where "." and "~" are separators."""
    return quote(name, safe="").replace(".", "%2E").replace("~", "%7E")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("table")
    parser.add_argument("total")
    parser.add_argument("parameters", nargs="*", default=[], metavar="NAME=VALUE", help=", ".join(PARAMETERS))
    parser.add_argument("--relay", metavar="URL", help="default: http://127.0.0.1:8787")
    parser.add_argument("--fold", metavar="URL", help="default: http://127.0.0.1:8789")
    parser.add_argument("--tenant", default="0")
    parser.add_argument("--wait", type=int, default=FOLD_WAIT_SECONDS_MAX, metavar="SECONDS")
    parser.add_argument("--resent-loss", action="append", default=[], metavar="TIME")
    args = parser.parse_intermixed_args()
    # The relay of another deployment would have nothing to wait for.
    if bool(args.relay) != bool(args.fold):
        parser.error("give both --relay and --fold")

    parameters: dict[str, str] = {}
    for pair in args.parameters:
        name, _, value = pair.partition("=")
        if not value or name in parameters:
            parser.error(f"{pair}: give each parameter once and with a value, such as by=customer,model")
        parameters[name] = value

    tidemark = Tidemark(
        relay=args.relay or "http://127.0.0.1:8787",
        fold=args.fold or "http://127.0.0.1:8789",
        tenant=args.tenant,
        token=os.environ.get("TIDEMARK_TOKEN"),
        wait_seconds=args.wait,
        resent_losses=args.resent_loss,
    )
    try:
        rows = tidemark.query(args.table, args.total, parameters)
    except QueryFailed as error:
        sys.exit(f"no complete result: {error}")
    for row in rows:
        print(json.dumps(row, default=lambda number: format(number, "f")))


if __name__ == "__main__":
    main()
