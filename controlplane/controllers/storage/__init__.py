"""Controllers that provision, bind, attach, resize, protect and reclaim volumes."""
