"""Informers modeled on client-go's, which list and watch objects once for all controllers."""
