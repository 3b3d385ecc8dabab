"""The built-in admission plugins, named as in kube-apiserver."""
