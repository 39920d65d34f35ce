"""The URL patterns of all modules in `objstore_api.dashboard.pages`."""

from importlib import import_module
from pkgutil import walk_packages

from objstore_api.dashboard import pages
from objstore_api.dashboard.router import PAGES

for _module in walk_packages(pages.__path__, f"{pages.__name__}."):
    import_module(_module.name)

app_name = "ui"
urlpatterns = PAGES
