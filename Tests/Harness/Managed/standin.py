#!/usr/bin/env python3
"""Imitates a managed Redis service on loopback: real servers behind a small RESP proxy. docs/guides/managed-redis.md lists the services.

    standin.py PROFILE FOLDER PORT...      needs 12 free ports, and ends when its standard input is closed

Clients connect to the first port. The script prints "ready" when they can. It then reads commands from its standard input, and prints "ready"
after each: failover MODE | cut-off-replica | crash | freeze-replica | close-connections
FOLDER receives the data. For TLS, it must contain server.crt and server.key. REDIS_SERVER names the server program.

The profiles follow the vendors' documentation. Their own engines and their error texts are not imitated.
"""
import asyncio, binascii, logging, os, re, signal, ssl, subprocess, sys, time
from dataclasses import dataclass, replace as changed

HOST = "127.0.0.1"


@dataclass
class Profile:
    shards: int = 0             # 0: no cluster mode
    replicas: int = 1           # in cluster mode: 0 or 1 for each shard
    blocked: tuple = ()         # "CONFIG", or "CLIENT ID" for one subcommand
    policy: str = "volatile-lru"
    info: str = ""              # "enterprise", "serverless", "upstash" or "redis-6": the reply to INFO differs
    one_slot: bool = False      # one address and no cluster mode, but the keys of a script must be in one slot
    max_arguments: int = 0
    idle_timeout: int = 0
    max_clients: int = 0
    tls: bool = False           # the certificate is valid only for "localhost", but nodes announce 127.0.0.1
    has_file: bool = False      # an append-only file that is synced every second
    tokens: bool = False        # the password is "token-<expiry in Unix ms>"; the connection is closed at that time


AWS = ("CONFIG", "DEBUG", "REPLICAOF", "SLAVEOF", "ACL SETUSER", "CLUSTER FAILOVER")
SERVERLESS = AWS + ("CLIENT ID", "CLIENT INFO", "CLIENT KILL", "CLIENT LIST", "CLIENT PAUSE", "CLIENT UNBLOCK", "ACL LOG", "KEYS",
                    "MEMORY", "MONITOR", "OBJECT", "PSUBSCRIBE", "PUNSUBSCRIBE", "WAIT")
# CONFIG GET exists there, but knows none of the settings that the library asks for. The proxy answers with an empty list.
ENTERPRISE = ("ROLE", "ACL LOG", "ACL SETUSER", "CLIENT PAUSE", "REPLICAOF", "SLAVEOF", "DEBUG", "ASKING", "READONLY", "READWRITE")

PROFILES = {
    "plain": Profile(policy="noeviction"),
    "two-replicas": Profile(replicas=2, blocked=AWS),
    "elasticache": Profile(blocked=AWS),
    "elasticache-cluster": Profile(shards=2, blocked=AWS),          # also MemoryDB
    "elasticache-serverless": Profile(shards=1, blocked=SERVERLESS, info="serverless", max_arguments=3999),
    "memorystore": Profile(blocked=("CONFIG", "ACL", "CLIENT UNBLOCK", "CLIENT PAUSE", "DEBUG", "REPLICAOF")),
    "redis-6": Profile(blocked=("CONFIG", "DEBUG", "REPLICAOF", "SLAVEOF"), info="redis-6"),
    "amr-oss": Profile(shards=2, blocked=ENTERPRISE, info="enterprise"),
    "amr-oss-tls": Profile(shards=2, replicas=0, blocked=ENTERPRISE, info="enterprise", tls=True),
    "amr-enterprise": Profile(blocked=ENTERPRISE + ("CLUSTER",), info="enterprise", one_slot=True),
    "amr-nonclustered": Profile(blocked=ENTERPRISE + ("CLUSTER",), info="enterprise"),
    "redis-cloud-essentials": Profile(blocked=ENTERPRISE + ("CLUSTER", "WAIT"), info="enterprise"),
    "upstash": Profile(blocked=("ROLE", "CLIENT UNBLOCK", "SPUBLISH", "SSUBSCRIBE", "SUNSUBSCRIBE", "XSETID", "CLUSTER"),
                       info="upstash", policy="noeviction"),
    "heroku": Profile(blocked=("CONFIG",), policy="noeviction", tls=True),
    "idle": Profile(blocked=AWS, idle_timeout=8),
    "few-connections": Profile(blocked=AWS, max_clients=20),
    "tokens": Profile(blocked=AWS, tokens=True),
    "tokens-cluster": Profile(shards=2, replicas=0, blocked=AWS, tokens=True),
    "no-streams": Profile(blocked=("XADD",)),
    "noeviction": Profile(blocked=AWS, policy="noeviction"),
}
# NAME:configured has the settings that the guide asks for, as far as its vendor offers them.
PROFILES |= {
    f"{name}:configured": changed(p, policy=p.policy if p.info == "serverless" else "noeviction", has_file=p.info == "enterprise")
    for name, p in PROFILES.items()
}


def encode(arguments):
    parts = [a if isinstance(a, bytes) else str(a).encode() for a in arguments]
    return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(p), p) for p in parts)


def slot_of(key):
    tag = re.match(rb"[^{]*\{([^}]+)\}", key)
    return binascii.crc_hqx(tag.group(1) if tag else key, 0) % 16384


def refusal(message):
    """A command that makes the server itself send this error, so that replies stay in order."""
    return ["EVAL", "return redis.error_reply(ARGV[1])", 0, message]


def reduce_info(text, kind):
    kept = []
    for section in filter(str.strip, text.split("\r\n\r\n")):
        name, *lines = section.strip().split("\r\n")
        if kind == "serverless" and name not in ("# Server", "# Replication", "# Cluster"):
            continue
        if kind == "upstash" and name in ("# Replication", "# Persistence", "# CPU"):
            continue
        if kind == "redis-6":
            lines = [re.sub("^redis_version:.*", "redis_version:6.0.14", line) for line in lines]
        if kind == "enterprise":
            lines = [l for l in lines if not re.match("maxmemory(_human)?:|total_system_memory|valkey_|server_name", l)]
            if name == "# Replication":
                lines = ["role:master", "connected_slaves:1", "slave0:ip=0.0.0.0,port=0,state=online,offset=0,lag=0",
                         "master_repl_offset:0"]
        kept.append("\r\n".join([name] + lines) + "\r\n")
    return "\r\n".join(kept)


class StandIn:
    def __init__(self, profile, folder, ports):
        self.profile, self.folder, self.address = profile, folder, ports[0]
        count = max(profile.shards, 1) * (1 + profile.replicas)
        self.nodes = ports[4:4 + count]
        self.routes = dict(zip(ports, self.nodes))
        self.public = dict(zip(self.nodes, ports))
        self.bus = dict(zip(self.nodes, ports[8:]))
        self.processes, self.clients = [], {}
        self.close_on_write = False

    async def ask(self, port, *arguments):
        reader, writer = await asyncio.open_connection(HOST, port)
        login = [["AUTH", "inner"]] if self.profile.tokens else []
        for command in login + [arguments]:
            writer.write(encode(command))
            reply = await reader.readline()
            if reply[:1] == b"$" and int(reply[1:]) >= 0:
                reply = await reader.readexactly(int(reply[1:]) + 2)
        writer.close()
        return reply.decode()

    async def until(self, text, port, *arguments):
        for _ in range(600):
            try:
                if text in await self.ask(port, *arguments):
                    return
            except OSError:
                pass
            await asyncio.sleep(0.1)
        raise TimeoutError(f"{port}: no '{text}' in {arguments}")

    async def start_servers(self):
        p = self.profile
        for port in self.nodes:
            command = [os.environ.get("REDIS_SERVER") or "redis-server", "--port", port, "--bind", HOST, "--save", "",
                       "--dbfilename", f"{port}.rdb", "--maxmemory", "200mb", "--maxmemory-policy", p.policy, "--repl-diskless-sync-delay", 0]
            command += ["--appendonly", "yes", "--appenddirname", f"{port}-aof"] if p.has_file else []
            command += ["--requirepass", "inner", "--masterauth", "inner"] if p.tokens else []
            command += ["--cluster-enabled", "yes", "--cluster-port", self.bus[port], "--cluster-config-file", f"{port}.conf"] if p.shards else []
            self.processes.append(subprocess.Popen([str(c) for c in command], cwd=self.folder, stdout=subprocess.DEVNULL))
        for port in self.nodes:
            await self.until("PONG", port, "PING")
        primaries, replicas = self.nodes[:max(p.shards, 1)], self.nodes[max(p.shards, 1):]
        for i, port in enumerate(primaries if p.shards else []):
            await self.ask(port, "CLUSTER", "ADDSLOTSRANGE", i * 16384 // p.shards, (i + 1) * 16384 // p.shards - 1)
        for port in self.nodes[1:] if p.shards else []:
            await self.ask(port, "CLUSTER", "MEET", HOST, self.nodes[0], self.bus[self.nodes[0]])
        for i, port in enumerate(replicas):
            if p.shards:
                await self.until("OK", port, "CLUSTER", "REPLICATE", (await self.ask(primaries[i], "CLUSTER", "MYID")).strip())
            else:
                await self.ask(port, "REPLICAOF", HOST, primaries[0])
            await self.until("master_link_status:up", port, "INFO", "replication")
        for port in self.nodes if p.shards else []:
            await self.until("cluster_state:ok", port, "CLUSTER", "INFO")
        for port in primaries if p.replicas else []:
            while (await self.ask(port, "INFO", "replication")).count("state=online") < p.replicas:
                await asyncio.sleep(0.1)

    def tls_context(self):
        if not self.profile.tls:
            return None
        name = os.path.join(self.folder, "server")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(name + ".crt", name + ".key")
        return context

    def rewrite_request(self, arguments, client):
        p = self.profile
        name = arguments[0].decode().upper()
        full = f"{name} {arguments[1].decode(errors='replace').upper()}" if len(arguments) > 1 else name
        if name in p.blocked or full in p.blocked:
            if name.endswith("SUBSCRIBE"):      # EVAL is not allowed on a connection with subscriptions
                return [f"{name}-blocked"]
            return refusal(f"ERR unknown command '{name.lower()}'" if name in p.blocked else f"ERR unknown subcommand '{full.split()[1].lower()}'")
        if p.max_arguments and len(arguments) > p.max_arguments:
            return refusal("ERR too many arguments")
        if p.info == "enterprise" and full == "CONFIG GET":
            return ["CONFIG", "GET", "no-such-setting"]
        if p.one_slot and name in ("EVAL", "EVALSHA") and arguments[2:] and len({slot_of(k) for k in arguments[3:3 + int(arguments[2])]}) > 1:
            return refusal("CROSSSLOT Keys in request don't hash to the same slot")
        if p.tokens and name in ("AUTH", "HELLO"):
            for i, word in enumerate(arguments):
                if word.startswith(b"token-") and int(word[6:]) / 1000 > time.time():
                    client["expires"] = int(word[6:]) / 1000
                    return arguments[:i] + [b"inner"] + arguments[i + 1:]
        return arguments

    def public_ports(self, data, previous):
        """The servers announce their own ports. Clients must see the ports of the proxy.
        A port follows its host, in the same element of a reply or in the next one. Any other number is the client's data.
        """
        host = HOST.encode()
        prefix = rb"^:?" if previous == host else re.escape(host) + rb"(?::|,port=|\r\nmaster_port:)"

        def replace(match):
            port = int(match[2])
            return b"%s%d" % (match[1], self.public[port]) if port in self.public else match[0]

        return re.sub(rb"(%s)(\d+)" % prefix, replace, data)

    async def requests(self, reader, server, client):
        while line := await reader.readline():
            arguments = line.split()
            if line[:1] == b"*":
                arguments = [(await reader.readexactly(int((await reader.readline())[1:]) + 2))[:-2] for _ in range(int(line[1:]))]
            if arguments and not client.get("silent"):
                client["active"] = time.time()
                server.write(encode(self.rewrite_request(arguments, client)))

    async def replies(self, reader, writer, client):
        previous = None
        while line := await reader.readline():
            if line[:1] in b"$=" and int(line[1:]) >= 0:
                body = self.public_ports((await reader.readexactly(int(line[1:]) + 2))[:-2], previous)
                previous = body
                prefix = b"txt:" if line[:1] == b"=" else b""
                if self.profile.info and body.startswith(prefix + b"# "):
                    body = prefix + reduce_info(body[len(prefix):].decode(), self.profile.info).encode()
                line = b"%s%d\r\n%s\r\n" % (line[:1], len(body), body)
            else:
                line = self.public_ports(line, previous)
                previous = None
            if not client.get("silent"):
                writer.write(line)
            if self.close_on_write and line.startswith(b"-READONLY"):
                return

    async def timeouts(self, client):
        while True:
            await asyncio.sleep(0.2)
            if time.time() > client.get("expires", float("inf")):
                return
            if self.profile.idle_timeout and time.time() - client["active"] > self.profile.idle_timeout:
                return

    async def serve(self, reader, writer):
        if self.profile.max_clients and len(self.clients) >= self.profile.max_clients:
            writer.write(b"-ERR max number of clients reached\r\n")
            return writer.close()
        client = self.clients[writer] = {"active": time.time()}
        server, tasks = None, []
        try:
            from_server, server = await asyncio.open_connection(HOST, self.routes[writer.get_extra_info("sockname")[1]])
            tasks = [asyncio.create_task(t) for t in
                     (self.requests(reader, server, client), self.replies(from_server, writer, client), self.timeouts(client))]
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        except (OSError, asyncio.CancelledError):
            pass
        finally:
            del self.clients[writer]
            for task in tasks:
                task.cancel()
                task.add_done_callback(lambda t: t.cancelled() or t.exception())
            writer.close()
            server and server.close()

    def close_connections(self):
        for writer in list(self.clients):
            writer.close()

    async def failover(self, mode):
        """The replica becomes the primary and the primary its replica. The modes differ in what clients see.
        drop     the address leads to the new primary at once, and all connections are closed (Azure, Memorystore)
        keep     the same, but open connections stay on the old primary (a Kubernetes Service, HAProxy without shutdown-sessions)
        late     all connections are closed, but the address follows 3 s later (Sentinel behind a Service with a role label)
        dns      the old primary closes a connection that writes, and the address follows 3 s later (ElastiCache)
        silent   open connections get no more answers, and the address leads to the new primary at once (a lost machine)
        """
        old, new = self.nodes[:2]
        await self.ask(old, "FAILOVER", "TO", HOST, new)      # pauses writes until the replica has caught up: nothing is lost
        await self.until("master_link_status:up", old, "INFO", "replication")
        self.close_on_write = mode == "dns"
        move = lambda: self.routes.update({self.address: new})
        asyncio.get_running_loop().call_later(3, move) if mode in ("late", "dns") else move()
        for client in self.clients.values():
            client["silent"] = mode == "silent"
        if mode in ("drop", "late"):
            self.close_connections()

    async def control(self, verb, *arguments):
        if verb == "failover":
            await self.failover(*arguments)
        elif verb == "cut-off-replica":
            await self.ask(self.nodes[1], "CONFIG", "SET", "masterauth", "wrong")
            await self.ask(self.nodes[1], "CLIENT", "KILL", "TYPE", "master")
        elif verb == "crash":
            self.processes[0].kill()
            await self.ask(self.nodes[1], "REPLICAOF", "NO", "ONE")
            self.routes[self.address] = self.nodes[1]
        elif verb == "freeze-replica":
            self.processes[-1].send_signal(signal.SIGSTOP)
        elif verb == "close-connections":
            self.close_connections()

    async def run(self):
        try:
            await self.start_servers()
            for port in self.routes:
                await asyncio.start_server(self.serve, HOST, port, ssl=self.tls_context())
            print("ready", flush=True)
            while command := await asyncio.to_thread(sys.stdin.readline):
                await self.control(*command.split())
                print("ready", flush=True)
        finally:
            for process in self.processes:
                process.kill()
                process.wait()


if __name__ == "__main__":
    if len(sys.argv) != 15 or sys.argv[1] not in PROFILES:
        sys.exit(__doc__ + "\nProfiles: " + ", ".join(PROFILES))
    logging.getLogger("asyncio").setLevel(logging.CRITICAL)      # It warns about each reply to a client that has left.
    asyncio.run(StandIn(PROFILES[sys.argv[1]], sys.argv[2], [int(port) for port in sys.argv[3:]]).run())
