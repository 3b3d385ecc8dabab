"""Reads a folder that a test describes by its files."""

from podling.deploy import manifests, model, own_objects
from podling.deploy.reading.folder import Choices, Folder, Past
from tests.podling.deploy.packing.made_projects import write


class Read:
    def __init__(self, tmp_path, files, /, past=None, shell=None, **choices):
        self.root = write(tmp_path / "shop", files)
        self.project = Folder(self.root, shell or {}, Choices(**choices)).project(
            past=past or Past()
        )
        self.services = {each.name: each for each in self.project.services}
        self.web = self.services.get("web")
        images = dict.fromkeys(model.image_keys(self.project.services), "packed")
        made = manifests.objects(self.project, images, own_objects.Secrets("shop", b""))
        self.objects = {
            f"{it['kind']}/{it['metadata']['name']}": it for it in map(manifests.as_applied, made)
        }

    def values(self, name="web"):
        return self.project.settings.values(name)

    def template(self, name="web"):
        return self.objects[f"Deployment/{name}"]["spec"]["template"]

    def container(self, name="web"):
        return self.template(name)["spec"]["containers"][0]
