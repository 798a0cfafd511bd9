#!/usr/bin/env python3
"""Keeps an instance registered: GATEWAY=http://127.0.0.1:8080 API_KEY=holon_… lease.py SERVICE ID HOST:PORT
With CHECK=/health the registry checks the health of the instance at that path."""
import json, os, signal, sys, time, urllib.request

url = "{}/registry/services/{}/instances/{}".format(os.environ["GATEWAY"], *sys.argv[1:3])
headers = {"Authorization": "Bearer " + os.environ["API_KEY"], "Content-Type": "application/json"}
lease = {"address": sys.argv[3], "ttl_seconds": int(os.environ.get("TTL", 30))}
if check := os.environ.get("CHECK"):
    lease["check"] = {"http": check}
body = json.dumps(lease).encode()

def request(method, body=None):
    return urllib.request.urlopen(urllib.request.Request(url, body, headers, method=method), timeout=5).read()

stopping = []  # a signal lets the current request finish: an aborted PUT could arrive after the DELETE
for s in signal.SIGTERM, signal.SIGINT:
    signal.signal(s, lambda *_: stopping.append(True))
while not stopping:
    try:
        beat = json.loads(request("PUT", body))["heartbeat_seconds"]
    except OSError as e:  # no response, or an error status
        print(e, file=sys.stderr)
        beat = 2
    until = time.monotonic() + beat
    while not stopping and time.monotonic() < until:
        time.sleep(0.2)
request("DELETE")
