import pytest

from podling.deploy.building import prebuilt


@pytest.mark.parametrize(
    ("path", "output"),
    [
        ("dist/main.js", "dist"),
        (".next/server/app/page.js", ".next"),
        ("build/index.html", "build"),
        ("client/dist/assets/a.css", "client/dist"),
        ("public/build/bundle.js", "public/build"),
        ("dist/.gitkeep", ""),
        ("build/webpack.config.js", ""),
        ("static/bootstrap/dist/a.css", ""),
        ("layout/a.html", ""),
    ],
)
def test_only_a_usual_output_folder_of_a_package_counts_as_built(path, output):
    assert prebuilt.output({"package.json", "client/package.json", path}, []) == output


def test_an_included_path_counts_as_built_if_it_has_scripts_or_styles():
    files = {"package.json", "lib/a.js", "data/a.csv"}
    assert [prebuilt.output(files, [each]) for each in ("lib", "data")] == ["lib", ""]
