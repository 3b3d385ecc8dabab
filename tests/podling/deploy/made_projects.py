"""Builds `Project`s and their objects directly from services, without reading a folder."""

from podling.deploy import manifests, own_objects
from podling.deploy.model import Project
from podling.deploy.settings import Settings


def project(*services, name="shop"):
    return Project(name, services, Settings(recipes={each.name: each.recipe for each in services}))


def objects(*services, name="shop", images=None, domains=()):
    secrets = own_objects.Secrets(name, b"salt")
    made = project(*services, name=name)._replace(domains=domains)
    return manifests.objects(made, images or {}, secrets)
