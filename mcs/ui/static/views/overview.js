// The Overview view.
import { renderPageHeader } from "../components/page.js";

export const renderOverview = () => renderPageHeader({ title: "Overview" });
