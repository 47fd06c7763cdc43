"""Conversions between the pod that a user wrote, its proxy and its delegate."""
