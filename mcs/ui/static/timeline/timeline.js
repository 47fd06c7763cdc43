// The timeline at the bottom of every view.
import { nothing } from "../lit-html.js";

export const renderTimeline = () => nothing;
