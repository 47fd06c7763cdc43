// The Pods view.
import { renderPageHeader } from "../components/page.js";

export const renderPods = () => renderPageHeader({ title: "Pods" });
