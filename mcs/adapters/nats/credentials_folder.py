"""The folder that ``mcs nats`` maintains: a certificate authority, the files of nats-server, and
the credentials of each member.

    ca.crt, ca.key                       the authority; ca.key can add members: keep a copy
    url, local-url                       of the server; the second one for people, if it differs
    context                              of the cluster where `mcs install` put the server
    server/nats.conf, tls.crt, …         for nats-server, which runs in this folder
    server/secret.json, values.json      the same for Kubernetes and the official Helm chart
    clusters/c1/url, tls.crt, …          for the agent of c1; likewise schedulers/, operators/, …
    clusters/c1/secret.json              the same for Kubernetes

The certificates are the list of members: all other files are derived from them.
"""

from __future__ import annotations

import contextlib
import datetime as dt
import fcntl
import ipaddress
import json
import os
import re
import secrets
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Final

import msgspec
from cryptography import x509

from mcs.adapters.certificates import (
    CLIENT,
    SERVER,
    KeyPair,
    alternative_names,
    common_name,
    host_name,
    is_due_for_renewal,
    issue,
    issued_by,
    list_hosts,
    load_key_pair,
    new_authority,
)
from mcs.adapters.nats.credentials import Credentials
from mcs.deployment.nats_accounts import Member, Role
from mcs.deployment.nats_server import (
    CONFIGURATION,
    MAX_SECRET,
    PROCESS_OF,
    SERVER_HOSTS,
    chart_values,
    member_secret,
    server_configuration,
    server_secret,
)
from mcs.errors import BadSettings
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import CA, CERTIFICATE, KEY
from mcs.names import cluster_name

CA_LIFETIME: Final = dt.timedelta(days=3650)  # both as kubeadm's
LIFE: Final = dt.timedelta(days=365)
PORT: Final = 4222
_AUTHORITY: Final = "mcs NATS authority"
_CA_KEY: Final = "ca.key"
_URL: Final = "url"
_LOCAL_URL: Final = "local-url"
_CONTEXT: Final = "context"
_LOCK: Final = "lock"
_DATA: Final = "data"  # of nats-server, which may be there first, from a backup
_SECRET: Final = "secret.json"  # noqa: S105 (a file's name)
_VALUES: Final = "values.json"
_SERVER_FILES: Final = (CA, CERTIFICATE, KEY, CONFIGURATION)
_PRIVATE: Final = {KEY, _CA_KEY, _SECRET}
_PROCESSES: Final = {Role.CLUSTER, Role.SCHEDULER}  # auditors are people, too


class Change(msgspec.Struct, frozen=True, kw_only=True):
    """What an update of the folder did."""

    issued: tuple[Member, ...] = ()
    removed: tuple[Member, ...] = ()
    server_certificate: bool = False
    configuration: bool = False


class Login(msgspec.Struct, frozen=True, kw_only=True):
    """Where and how a member connects."""

    url: str
    credentials: Credentials


class CredentialsFolder:
    """The folder at ``path``; nothing is created before ``update``."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.server = path / "server"

    @property
    def url(self) -> str:
        """Where members reach the server."""
        return (self.path / _URL).read_text().strip()

    @property
    def near_url(self) -> str:
        """Where people on this machine reach it."""
        near = self.path / _LOCAL_URL
        return near.read_text().strip() if near.exists() else self.url

    @property
    def tag(self) -> str:
        """The tag of a server that knows exactly the members in this folder."""
        configuration = json.loads((self.server / CONFIGURATION).read_text())
        return str(configuration["server_tags"][0])

    def exists(self) -> bool:
        """Whether ``update`` has created it."""
        return (self.path / CA).exists()

    def place(self, member: Member) -> Path:
        """The folder with a member's credentials."""
        return self.path / f"{member.role}s" / member.name

    def login(self, member: Member) -> Login:
        """How a member connects. The folder may be that of one member, which is then meant.

        Raises:
            BadSettings: it has no credentials for this member.
        """
        place = self.path if (self.path / CERTIFICATE).exists() else self.place(member)
        if not (place / CERTIFICATE).exists():
            role = "" if member.role is Role.CLUSTER else f" --role {member.role}"
            remedy = f"mcs nats add {member.name}{role}" if self.exists() else "mcs nats init"
            raise BadSettings(f"{place} has no credentials for NATS: `{remedy}` makes them")
        url = place / _URL  # not in a Secret
        return Login(
            url=url.read_text().strip() if url.exists() else "",
            credentials=Credentials(
                tls_ca=str(place / CA),
                tls_cert=str(place / CERTIFICATE),
                tls_key=str(place / KEY),
            ),
        )

    def secret(self, member: Member) -> Json:
        """The Kubernetes Secret with the credentials of a process."""
        return msgspec.json.decode((self.place(member) / _SECRET).read_bytes(), type=Json)

    def server_secret(self) -> Json:
        """The Kubernetes Secret with the server's certificate and configuration. Raises BadSettings
        if Kubernetes would refuse its size.
        """
        size = sum((self.server / name).stat().st_size for name in _SERVER_FILES)
        if size > MAX_SECRET:
            raise BadSettings(
                f"the Secret of nats-server would have {size / 2**20:.1f} MiB, and Kubernetes "
                "takes 1 MiB, which is enough for some 350 clusters: run nats-server outside of "
                f"Kubernetes, with the files in {self.server}"
            )
        return msgspec.json.decode((self.server / _SECRET).read_bytes(), type=Json)

    def members(self) -> dict[Member, x509.Certificate]:
        """All members with their certificates.

        Raises:
            BadSettings: a certificate cannot be read.
        """
        found = {}
        for role in Role:
            for file in sorted((self.path / f"{role}s").glob(f"*/{CERTIFICATE}")):
                found[Member(role, file.parent.name)] = _certificate(file)
        return found

    def update(
        self,
        now: dt.datetime,
        *,
        add: Iterable[Member] = (),
        remove: Iterable[Member] = (),
        server_hosts: Sequence[str] = (),
        port: int = PORT,
    ) -> Change:
        """Create what is missing, renew certificates that are due, and write the server's files.
        ``server_hosts``: names and addresses of the server, the first one for members, who reach
        it at ``port``; without any, they stay as they are.

        Raises:
            BadName: a name that no cluster could have.
            BadSettings: the folder cannot be used or is of others, the authority's key is missing,
                or a host is neither a DNS name nor an IP address.
        """
        added = [Member(each.role, cluster_name(each.name)) for each in add]
        unwanted = [Member(each.role, cluster_name(each.name)) for each in remove]
        names = [_host(name) for name in server_hosts]
        with _usable(self.path):
            self._check_owner()
        with _usable(self.path), self._locked():
            authority = self._authority(now)
            removed = [member for member in unwanted if self.place(member).exists()]
            for member in removed:
                _remove_own(self.place(member))
            renewed = self._update_server(authority, names, port, now)
            members = self.members()
            issued = [
                member
                for member in sorted({*members, *added})
                if not _is_good(self.place(member), members.get(member), authority, now)
            ]
            for member in issued:
                self._issue(member, authority, now)
            configured = self._write_derived_files()
        return Change(
            issued=tuple(issued),
            removed=tuple(removed),
            server_certificate=renewed,
            configuration=configured,
        )

    @property
    def context(self) -> str:
        """The kubeconfig's context of the cluster where `mcs install` put the server, if it did."""
        file = self.path / _CONTEXT
        return file.read_text() if file.exists() else ""

    def locate_server(self, context: str, local_url: str) -> None:
        """Keep the server's ``context``, and where people on this machine reach it, if not where
        processes do.
        """
        with _usable(self.path), self._locked():
            _write(self.path / _CONTEXT, context.encode())
            if local_url:
                _write(self.path / _LOCAL_URL, local_url.encode())
            else:
                (self.path / _LOCAL_URL).unlink(missing_ok=True)
            self._write_derived_files()

    def delete(self) -> None:
        """Delete the authority and all credentials, and the folder if nothing else is in it. What
        others put there stays. Raises BadSettings.
        """
        with _usable(self.path):
            if self._is_own():
                for place in (self.server, *(self.place(member) for member in self.members())):
                    _remove_own(place)
                for name in (CA, _CA_KEY, _URL, _LOCAL_URL, _CONTEXT, _LOCK):
                    (self.path / name).unlink(missing_ok=True)
            for emptied in (*(self.path / f"{role}s" for role in Role), self.path):
                with contextlib.suppress(OSError):  # files of others
                    emptied.rmdir()

    def _is_own(self) -> bool:
        """Whether mcs wrote this folder: it issued the authority, or configured the server."""
        if (self.server / CONFIGURATION).exists():
            return True
        try:
            issuer = _certificate(self.path / CA).issuer.rfc4514_string()
        except (OSError, BadSettings):
            return False
        return _AUTHORITY in issuer

    def _check_owner(self) -> None:
        """Raise BadSettings if files of others are in the folder: some would be overwritten."""
        found = {each.name for each in self.path.iterdir()} if self.path.exists() else set()
        if (others := sorted(found - {CA, _CA_KEY, _LOCK, _DATA})) and not self._is_own():
            raise BadSettings(
                f"{self.path} has files that mcs did not write ({', '.join(others[:3])}): use an "
                "empty folder (--nats-dir)"
            )

    @contextlib.contextmanager
    def _locked(self) -> Iterator[None]:
        """One update at a time: each writes the list of all members."""
        self.path.mkdir(mode=0o700, parents=True, exist_ok=True)
        with (self.path / _LOCK).open("a") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            yield

    def _authority(self, now: dt.datetime) -> KeyPair:
        certificate, key = self.path / CA, self.path / _CA_KEY
        if not certificate.exists() and not key.exists():
            made = new_authority(f"{_AUTHORITY} {now:%Y-%m-%d %H:%M:%S}", now, CA_LIFETIME)
            _write(key, made.key_pem(), durable=True)
            _write(certificate, made.certificate_pem(), durable=True)
            return made
        try:
            return load_key_pair(certificate.read_bytes(), key.read_bytes())
        except (OSError, ValueError) as error:
            raise BadSettings(
                f"{certificate} and {key} are not a certificate authority ({error}): copy them "
                "back from where you keep them, or begin anew in another folder"
            ) from error

    def _update_server(
        self, authority: KeyPair, wanted: Sequence[str], port: int, now: dt.datetime
    ) -> bool:
        if wanted or not (self.path / _URL).exists():
            host = wanted[0] if wanted else "127.0.0.1"
            host = f"[{host}]" if ":" in host else host
            _write(self.path / _URL, f"tls://{host}:{port}\n".encode())
        file = self.server / CERTIFICATE
        old = _certificate(file) if file.exists() else None
        names = sorted({*SERVER_HOSTS, *wanted}) if wanted or old is None else list_hosts(old)
        kept = old and list_hosts(old) == names and (self.server / KEY).exists()
        if kept and _is_good(self.server, old, authority, now):
            return False
        # Servers of a cluster are clients of each other.
        made = issue(
            authority,
            common_name("nats-server"),
            now,
            LIFE,
            usages=[SERVER, CLIENT],
            names=[host_name(name) for name in names],
        )
        _write_pair(self.server, made, authority)
        return True

    def _issue(self, member: Member, authority: KeyPair, now: dt.datetime) -> None:
        place, old = self.place(member), self.members().get(member)
        id = _id(old) if old else secrets.token_hex(4)
        user = msgspec.structs.replace(member, id=id).user
        made = issue(
            authority,
            common_name(member.name),
            now,
            LIFE,
            usages=[CLIENT],
            names=[x509.DNSName(user)],
        )
        _write_pair(place, made, authority)

    def _write_derived_files(self) -> bool:
        """Write what depends on the list of members; returns whether the server's did."""
        url, local = self.path / _URL, self.path / _LOCAL_URL
        for member in self.members():
            place, is_near = self.place(member), local.exists() and member.role not in _PROCESSES
            _write(place / _URL, (local if is_near else url).read_bytes())
            if member.role in PROCESS_OF and (place / KEY).exists():
                files = {name: (place / name).read_bytes() for name in (CA, CERTIFICATE, KEY)}
                _write(place / _SECRET, member_secret(member, files).encode())
        known = [
            msgspec.structs.replace(member, id=_id(certificate))
            for member, certificate in self.members().items()
        ]
        changed = _write(self.server / CONFIGURATION, server_configuration(known).encode())
        _write(self.server / _VALUES, chart_values(known).encode())
        files = {name: (self.server / name).read_bytes() for name in _SERVER_FILES}
        _write(self.server / _SECRET, server_secret(files).encode())
        return changed


def _is_good(
    place: Path, certificate: x509.Certificate | None, authority: KeyPair, now: dt.datetime
) -> bool:
    """Whether to keep a certificate. Its key may be elsewhere, but no other may be in its place."""
    if certificate is None or is_due_for_renewal(certificate, now):
        return False
    if not issued_by(certificate, authority.certificate):
        return False
    try:
        load_key_pair((place / CERTIFICATE).read_bytes(), (place / KEY).read_bytes())
    except FileNotFoundError:
        return True
    except ValueError:
        return False
    return True


def _id(certificate: x509.Certificate) -> str:
    """The first part of the user's name in a member's certificate."""
    return alternative_names(certificate).get_values_for_type(x509.DNSName)[0].partition(".")[0]


def _certificate(file: Path) -> x509.Certificate:
    try:
        return x509.load_pem_x509_certificate(file.read_bytes())
    except ValueError as error:
        raise BadSettings(f"{file} is not a certificate: delete it to get another") from error


def _write_pair(place: Path, pair: KeyPair, authority: KeyPair) -> None:
    _write(place / CA, authority.certificate_pem())
    _write(place / KEY, pair.key_pem())
    _write(place / CERTIFICATE, pair.certificate_pem())


def _remove_own(place: Path) -> None:
    """Remove what mcs wrote for a member or the server, and the folder if that was all."""
    for name in (*_PRIVATE, CA, CERTIFICATE, _URL, CONFIGURATION, _VALUES):
        (place / name).unlink(missing_ok=True)
    with contextlib.suppress(OSError):  # files of others
        place.rmdir()


def _write(file: Path, data: bytes, *, durable: bool = False) -> bool:
    """Replace a file at once, if it differs; keys are readable by their owner only. ``durable``:
    wait for the disk, which costs milliseconds, for what cannot be made again.
    """
    if file.exists() and file.read_bytes() == data:
        return False
    file.parent.mkdir(parents=True, exist_ok=True)
    new = file.with_name(f".{file.name}.new")
    mode = 0o600 if file.name in _PRIVATE else 0o644
    with os.fdopen(os.open(new, os.O_CREAT | os.O_WRONLY | os.O_TRUNC, mode), "wb") as written:
        written.write(data)
        if durable:
            written.flush()
            os.fsync(written.fileno())
    new.replace(file)
    return True


def default_folder() -> Path:
    """The folder that `mcs` uses unless another is given."""
    home = os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config"
    return Path(home) / "mcs" / "nats"


@contextlib.contextmanager
def _usable(path: Path) -> Iterator[None]:
    """Translate errors of the file system to BadSettings."""
    try:
        yield
    except OSError as error:
        raise BadSettings(f"cannot use the folder {path}: {error}") from error


def _host(text: str) -> str:
    """``text``, if it is a DNS name or an IP address."""
    if not re.fullmatch(r"[a-zA-Z0-9-]+(\.[a-zA-Z0-9-]+)*", text):
        try:
            ipaddress.ip_address(text)
        except ValueError:
            raise BadSettings(f"{text!r} is neither a DNS name nor an IP address") from None
    return text
