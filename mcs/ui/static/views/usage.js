// The Usage view.
import { renderPageHeader } from "../components/page.js";

export const renderUsage = () => renderPageHeader({ title: "Usage" });
