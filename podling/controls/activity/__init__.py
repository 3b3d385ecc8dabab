"""What clients have been doing: the objects that keep changing, and the permissions they used."""
