"""The child process `holdfast-host`, and its protocol."""
