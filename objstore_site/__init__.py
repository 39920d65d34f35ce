"""The roof: settings, entry points, the Celery application, checks, the local cluster. Decides
nothing.
"""

from objstore_imports.isolation import pin_packages

pin_packages()
