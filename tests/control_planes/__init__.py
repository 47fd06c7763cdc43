"""Tests on real control planes. This is a package so that its fixtures end with it."""
