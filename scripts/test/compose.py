"""Checks that the services of `docker/compose.yaml` fit each other and the program, for `scripts/test/manifests`."""

import ipaddress
import json
import re
import tomllib
from pathlib import Path

import yaml

from program import Yaml, call

# Compose replaces ${NAME:-default} with the default if there is no such variable.
text = re.sub(r"\$\{\w+:-([^}]*)\}", r"\1", Path("docker/compose.yaml").read_text())
compose = yaml.safe_load(text)
services, volumes = compose["services"], compose["volumes"]
image = Path("docker/Dockerfile").read_text().rpartition("\nFROM ")[2]
image_variables = dict(re.findall(r"(HOLDFAST_\w+)=(\S+)", image))
image_check = json.loads(re.findall(r"^HEALTHCHECK .*CMD (\[.*\])$", image, re.MULTILINE)[0])


def health_check(service: Yaml) -> list[str] | None:
    own = service.get("healthcheck", {})
    return None if own.get("disable") else own.get("test", ["CMD", *image_check])


def folders(service: Yaml) -> dict[str, str]:
    """Where the volumes of a service are mounted, with what is mounted there."""
    mounts = [mount.split(":") for mount in service.get("volumes", [])]
    return {target: source for source, target, *_ in mounts}


# The addresses at which services listen, for other containers.
addresses: set[str] = set()
peers: list[str] = []
published: list[str] = []
ours = {name: service for name, service in services.items() if service["image"] == "holdfast"}
for name, service in ours.items():
    assert "network_mode" not in service, f"{name} loses its network when another container restarts"
    command, environment = service["command"], service.get("environment", {})
    unknown = [variable for variable in environment if not re.match("HOLDFAST_[A-Z]+__", variable)]
    assert not unknown, f"{name}: no settings of a node: {unknown}"
    if command[0] != "serve":
        assert not environment, f"{name} is not a node, and ignores {list(environment)}"
        call([*command, "--help"])
        if "--listen" in command:
            port = command[command.index("--listen") + 1].rpartition(":")[2]
            address = service["networks"]["default"]["ipv4_address"]
            (network,) = compose["networks"]["default"]["ipam"]["config"]
            assert ipaddress.ip_address(address) in ipaddress.ip_network(network["subnet"]), address
            addresses |= {f"{name}:{port}", f"{address}:{port}"}
        continue
    variables = image_variables | environment
    call([*command, "--check-config"], variables)
    settings = tomllib.loads(call([*command, "--dump-config"], variables))
    ports = {use: settings["listen"][use].rpartition(":")[2] for use in ["api", "peer", "admin"]}
    addresses |= {f"{name}:{port}" for port in ports.values()}
    for use, advertised in settings["advertise"].items():
        assert advertised == f"{name}:{ports[use]}", f"{name} is not at {advertised}"
    peers.append(settings["advertise"]["peer"])
    assert folders(service).get(settings["node"]["data"]) in volumes, f"{name} loses its data with its container"
    assert service["stop_grace_period"] == "30s", f"{name} has too little time to hand over its leadership"
    for port in service["ports"]:
        _, _, inside = port.split(":")
        assert inside in ports.values(), f"{name} publishes {inside}, but listens on {ports}"

for name, service in services.items():
    needed = service.get("depends_on", {})
    for other in needed:
        assert other in services, f"{name} depends on {other}, which does not exist"
        if isinstance(needed, dict) and needed[other]["condition"] == "service_healthy":
            assert health_check(services[other]), f"{name} waits forever until {other} is healthy"
    for source in folders(service).values():
        exists = Path("docker", source).exists() if source.startswith(".") else source in volumes
        assert exists, f"{name} mounts {source}, which does not exist"
    for port in service.get("ports", []):
        host, outside, _ = port.split(":")
        assert host == "127.0.0.1", f"{name} publishes {port} beyond loopback"
        published.append(outside)
assert len(set(published)) == len(published), f"a port is published twice: {published}"
unused = set(volumes) - {source for service in services.values() for source in folders(service).values()}
assert not unused, f"no service uses the volumes {unused}"

for name, service in ours.items():
    check = health_check(service)
    if check:
        assert check[:2] == ["CMD", "/holdfast"] and service["command"][0] == "serve", f"{name} cannot be healthy"
        call([*check[2:], "--help"])
    for argument in service["command"]:
        if argument.startswith("/"):
            is_mounted = any(f"{argument}/".startswith(f"{folder}/") for folder in folders(service))
            assert is_mounted, f"{name} has no {argument}"
        for address in re.findall(r"[\w.-]+:\d+", argument):
            is_known = address in addresses or address.startswith("0.0.0.0:")
            assert is_known, f"{name} calls {address}, where nothing listens"
assert ",".join(peers) in services["init"]["command"], f"init forms a cluster of other nodes than {peers}"
for job in yaml.safe_load(Path("deploy/monitoring/prometheus.yml").read_text())["scrape_configs"]:
    for target in job["static_configs"][0]["targets"]:
        assert target in addresses, f"Prometheus reads {target}, where nothing listens"
print(f"manifests: the {len(services)} services of docker/compose.yaml fit the program")
