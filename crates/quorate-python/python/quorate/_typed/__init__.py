"""Typed values: converts the dataclasses and Pydantic models of collections to JSON and back."""
