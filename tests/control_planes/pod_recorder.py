"""A recorder that watches which pods exist, run and are deleted in some clusters.

It shares no code with mcs, so it is an independent check. A local elected pod is recorded as its
own delegate.

A test may kill an API server, so a broken watch restarts with a list. This misses nothing, because
no pod changes while its API server is down.
"""

import contextlib
import threading
import time
from dataclasses import dataclass, field

import urllib3

from tests.control_planes.pods import DOMAIN, ELECT
from tools.cluster.api import ApiError

_PODS = "/api/v1/pods"
# The server ends each watch after this time, so that the watching thread can stop.
_WATCH_S = 5


@dataclass
class PodRecord:
    """The observed history of one pod."""

    cluster: str
    uid: str
    namespace: str
    name: str
    # For a delegate, this is the uid of its proxy. A local pod is its own proxy.
    proxy_uid: str = ""
    # This is empty if no cluster was chosen because mcs was unavailable.
    attempt: str = ""
    # This is true for a pod that a user created, and false for a remote delegate.
    elected: bool = False
    node: str = ""
    # The phases are in the order in which they were observed.
    phases: list = field(default_factory=list)
    deleting: bool = False
    restarts: int = 0
    gone: bool = False

    @property
    def phase(self):
        return self.phases[-1] if self.phases else ""

    @property
    def ended(self):
        return self.phase in {"Succeeded", "Failed"}

    @property
    def placement(self):
        return f"{self.proxy_uid}.{self.attempt}"

    def __str__(self):
        return f"{self.cluster}/{self.namespace}/{self.name} ({self.uid})"


class PodRecorder:
    """Watches every pod of these clusters from `begin` to `end`; `records`: by uid."""

    def __init__(self, planes):
        self.records = {}
        self._planes = planes
        self._over = threading.Event()
        self._threads = []

    def begin(self):
        for name in self._planes:
            thread = threading.Thread(target=self._follow, args=(name,), daemon=True)
            self._threads.append(thread)
            thread.start()

    def end(self):
        self._over.set()
        for thread in self._threads:
            thread.join()

    def proxies(self, namespace=""):
        return [
            record
            for record in list(self.records.values())
            if record.elected and namespace in {"", record.namespace}
        ]

    def delegates(self, proxy_uid=""):
        return [
            record
            for record in list(self.records.values())
            if record.proxy_uid and proxy_uid in {"", record.proxy_uid}
        ]

    def _follow(self, cluster):
        api = self._planes[cluster].api
        while not self._over.is_set():
            with contextlib.suppress(urllib3.exceptions.HTTPError, ApiError):
                (listed,) = api.lines(_PODS)
                self._list(cluster, listed["items"])
                version = listed["metadata"]["resourceVersion"]
                while not self._over.is_set():
                    version = self._watch(cluster, api, version)
            # Blocking is fine here, because this runs in the recorder's own thread.
            time.sleep(0.02)

    def _watch(self, cluster, api, version):
        query = f"watch=1&allowWatchBookmarks=true&timeoutSeconds={_WATCH_S}"
        for event in api.lines(f"{_PODS}?{query}&resourceVersion={version}"):
            if event["type"] == "ERROR":
                raise ApiError(event["object"].get("code", 500), str(event["object"]))
            version = event["object"]["metadata"]["resourceVersion"]
            if event["type"] != "BOOKMARK":
                self._see(cluster, event["object"], gone=event["type"] == "DELETED")
        return version

    def _list(self, cluster, items):
        present = {item["metadata"]["uid"] for item in items}
        for item in items:
            self._see(cluster, item, gone=False)
        for record in list(self.records.values()):
            if record.cluster == cluster and record.uid not in present:
                record.gone = True

    def _see(self, cluster, item, *, gone):
        meta, status = item["metadata"], item["status"]
        labels, notes = meta.get("labels", {}), meta.get("annotations", {})
        record = self.records.setdefault(
            meta["uid"], PodRecord(cluster, meta["uid"], meta["namespace"], meta["name"])
        )
        record.proxy_uid = labels.get(f"{DOMAIN}/proxy-uid", "")
        record.attempt = labels.get(f"{DOMAIN}/attempt", "")
        record.node = item["spec"].get("nodeName", "")
        record.elected = ELECT in notes and not record.proxy_uid
        if record.elected:
            uid, _, record.attempt = notes.get(f"{DOMAIN}/placement", "").rpartition(".")
            if record.attempt == "adoptable":
                # The webhook admitted the pod as an ordinary pod, so it has had no placement.
                record.attempt = ""
            elif record.attempt == "waiting":
                # The pod has lost its gate, but has no placement, so it is not its own delegate.
                uid = ""
            at_home = record.node and not record.node.startswith("mcs-")
            record.proxy_uid = meta["uid"] if at_home else uid
        if (phase := status.get("phase", "")) != record.phase:
            record.phases.append(phase)
        record.deleting = record.deleting or "deletionTimestamp" in meta
        counts = [one["restartCount"] for one in status.get("containerStatuses", ())]
        record.restarts = max([record.restarts, *counts])
        record.gone = record.gone or gone
