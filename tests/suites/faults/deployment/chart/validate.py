"""Validates the objects of a YAML file against Kubernetes's schemas, and prints them as a JSON list."""

import json
import sys
from pathlib import Path

import kubernetes_validate
import yaml

# The oldest version that the chart allows, and the newest with schemas.
VERSIONS = ["1.29", "1.37"]
# Operators define these kinds, so Kubernetes has no schema for them.
FOREIGN_GROUPS = ("cert-manager.io/", "monitoring.coreos.com/")

objects = [it for it in yaml.safe_load_all(Path(sys.argv[1]).read_text()) if it]
for it in objects:
    if not it["apiVersion"].startswith(FOREIGN_GROUPS):
        for version in VERSIONS:
            kubernetes_validate.validate(it, version, strict=True)
json.dump(objects, sys.stdout)
