"""What passes between a source and a destination: manifests, bodies and listings."""
