"""The clients, which start runs, read them and change them."""
