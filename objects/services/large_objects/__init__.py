"""Swift's large objects: manifests that every API reads as the concatenation of other objects."""
