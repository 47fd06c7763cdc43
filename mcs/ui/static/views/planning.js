// The Planning view.
import { renderPageHeader } from "../components/page.js";

export const renderPlanning = () => renderPageHeader({ title: "Planning" });
