// The Clusters view.
import { renderPageHeader } from "../components/page.js";

export const renderClusters = () => renderPageHeader({ title: "Clusters" });
