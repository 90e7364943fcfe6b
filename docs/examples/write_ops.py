# Numbers two ops so that the later one wins, and pushes them to a relay on this machine.
import json, secrets, time, urllib.request, uuid

site = 1 + secrets.randbelow(2**53 - 1)
seen = 0  # Keep it with your data, and raise it to the highest lamport that you pull.

def write(item, title):
    global seen
    seen = max(seen, time.time_ns() // 1_000_000) + 1
    return {"envelope_version": 1, "op_id": str(uuid.uuid4()), "lamport": seen, "site": site,
            "target_kind": "item", "target_id": item, "field": "title", "op_type": "set",
            "value": json.dumps(title), "author": "mira", "wall_clock": ""}

ops = [write("flour", title) for title in ["Order bread", "Order 2 kg of flour"]]
request = urllib.request.Request("http://127.0.0.1:8787/streams/groceries/ops", json.dumps({"ops": ops}).encode(),
                                 {"Content-Type": "application/json"})
print(urllib.request.urlopen(request).read().decode())  # {"appended":2}
