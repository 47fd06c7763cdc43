"""Tests of `tools`. This folder is a package so that it can have package-scoped fixtures."""
