"""The admission plugins, one in each file. `admission.built_in` lists them in order."""
