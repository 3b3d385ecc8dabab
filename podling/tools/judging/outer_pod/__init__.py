"""The directory that commands get on their PYTHONPATH when Podling itself runs in a pod."""
