"""The services that only the Swift API has: accounts, containers, manifests and object updates."""
