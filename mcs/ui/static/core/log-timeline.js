// The numbers of running and pending pods and the changes of clusters, in the part of the event log
// that the server has read.
import { createLookup } from "./api.js";
import { getLiveRevision, getLogEnd, getReadRevision, live } from "./live.js";

// The maximum time by which the timeline may lag behind the event log.
const MAX_LAG_MS = 20000;
const EMPTY_TIMELINE = { samples: [], marks: [], gap_ms: 0, begins_ms: 0, lost_at_start: [] };

const lookUpTimeline = createLookup("line");
let timeline = EMPTY_TIMELINE;
let revision = 0;

// Return the timeline, and reload it in the background if the log has grown by another sample.
export function getTimeline() {
  if (!live.snapshot) return timeline;
  const lagMs = getLogEnd() - (timeline.samples.at(-1)?.[0] ?? 0);
  if (lagMs >= Math.min(timeline.gap_ms, MAX_LAG_MS)) revision = getLiveRevision();
  timeline = lookUpTimeline({}, `${revision} ${getReadRevision()}`).data ?? timeline;
  return timeline;
}

// Return the time of the oldest event, in Unix ms. Until it is known, return the end of the log.
export const getLogStart = () => getTimeline().begins_ms || getLogEnd();
