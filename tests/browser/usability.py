"""A small log, a narrow viewport and a contrast check for tests of the web UI."""

from mcs.events.observations import Phase
from tests.log_builder import World, delegate, deleted, node, pod, proxy

# The time at which the log of a `World` begins.
CREATED = "2023-11-14T22:13:20Z"
NARROW = {"width": 360, "height": 700}
# This script returns the texts whose rendered contrast is below the minimum of WCAG AA.
FIND_LOW_CONTRAST = """() => {
  const canvas = new OffscreenCanvas(1, 1).getContext("2d", {willReadFrequently: true});
  const rgba = (color) => {
    canvas.clearRect(0, 0, 1, 1);
    canvas.fillStyle = color;
    canvas.fillRect(0, 0, 1, 1);
    return [...canvas.getImageData(0, 0, 1, 1).data];
  };
  const light = (rgb) => rgb.slice(0, 3).map((each) => each / 255)
    .map((each) => each <= 0.04045 ? each / 12.92 : ((each + 0.055) / 1.055) ** 2.4)
    .reduce((sum, each, part) => sum + each * [0.2126, 0.7152, 0.0722][part], 0);
  const back = (each) => {
    for (; each; each = each.parentElement) {
      const color = rgba(getComputedStyle(each).backgroundColor);
      if (color[3] === 255) return color;
    }
  };
  const found = [];
  const walk = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  while (walk.nextNode()) {
    const each = walk.currentNode.parentElement;
    if (!walk.currentNode.data.trim() || !each.checkVisibility()) continue;
    if (each.closest("noscript, [aria-disabled=true]")) continue;
    const [one, other] = [light(rgba(getComputedStyle(each).color)), light(back(each))];
    const ratio = (Math.max(one, other) + 0.05) / (Math.min(one, other) + 0.05);
    if (ratio < 4.5) found.push(`${walk.currentNode.data.trim()}: ${ratio.toFixed(1)}`);
  }
  return found;
}"""


def two_clusters():
    """Build a log in which pods wait in c1 until c2 joins and runs them."""
    world = World()
    world.join("c1", node("c1-n1"), node("c1-n2"), pod("dns", "c1-n1", 900))
    world.proxies(
        "c1", *(proxy(f"u{each}", cpu=700, created=CREATED, user="ann") for each in range(3))
    )
    world.cycle()
    running = delegate("u0.1", node="c1-n2", phase=Phase.RUNNING, requests={"cpu": 700})
    world.delegates("c1", "c1", running)
    for _ in range(2):
        world.tick(60)
        world.cycle()
    world.join("c2", node("c2-n1"), node("c2-n2"))
    world.cycle()
    world.tick(60)
    world.proxies("c1", deleted("u1"))
    world.cycle()
    world.tick(60)
    return world
