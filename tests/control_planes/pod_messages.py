"""Helpers that read the condition and the Events of a waiting pod."""


def condition(item):
    """Return the condition that explains why a pod has no node, or None."""
    found = item["status"].get("conditions", [])
    return next((each for each in found if each["type"] == "PodScheduled"), None)


def find_condition(item, words):
    """Return the condition whose message contains these words, or None.

    mcs writes to `PodScheduled` while a pod is gated, and to `Ready` after it has removed the gate.
    """
    found = item["status"].get("conditions", [])
    return next((each for each in found if words in each.get("message", "")), None)


async def event_messages(plane, namespace, name, reason):
    """Return the messages of a pod's Events with this reason; waits for the first one."""
    query = f"?fieldSelector=involvedObject.name={name},reason={reason}"
    where = f"/api/v1/namespaces/{namespace}/events{query}"
    found = await plane.api.wait(where, lambda listed: listed["items"])
    return [item["message"] for item in found["items"]]
