"""Requests about members: the same random ones to three members of etcd 3.4.23 and three of etcdd.

    /usr/bin/python3 -B members_differential.py --etcdd BINARY [--seeds 20] [--requests 60]
    /usr/bin/python3 -B members_differential.py --etcdd BINARY --seed 7 [--trace]

All seeds use the same two clusters; each begins and ends with the three first members alone. Ids
and URLs differ between the clusters, so requests are made with names (`m0`, `extra5`), which stand
for other ids on each side, and replies are compared after ids were turned back into names.
"""

import argparse
import copy
import os
import random
import re
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import masks
import member
import members
import wire

rpc = wire.rpc
FIRST = ["m0", "m1", "m2"]
# Members that have just met refuse changes (CLUS-021).
_ACQUAINTED_SECONDS = 5.5
_UNKNOWN_ID = 123
_TRIES_ON_ETCD = 3
# A stall of the machine must not cause an election in only one of the clusters.
_FLAGS = ("--election-timeout", "3000")
# A member answers these from what it has applied so far.
_LOCAL_READS = ("Status", "Hash", "HashKV")
# A second addition of a URL within one second gets the same id in etcd, and is refused for that; in
# etcdd always for the URL.
_SAME_ADDITION = {"etcdserver: member ID already exist", "etcdserver: Peer URLs already exists"}


class Mismatch(Exception):
    pass


class Side:
    """One of the clusters, and what its members are called."""

    def __init__(self, kind):
        places = [{"scratch_in": members.folder_of_memory()}] * 3
        self.cluster = member.Cluster(3, *_FLAGS, kind=kind, places=places).start()
        self.clients = dict(zip(FIRST, (wire.Client(m.endpoint) for m in self.cluster.members)))
        self._tries = _TRIES_ON_ETCD if kind is member.StockEtcd else 1
        self.names = {_UNKNOWN_ID: "unknown"}  # of ids
        self.ids = {"unknown": _UNKNOWN_ID}
        self.urls = {m.peer_url: f"http://{name}" for name, m in zip(FIRST, self.cluster.members)}
        for name, client in self.clients.items():
            self.learn(name, client.call("Status", rpc.StatusRequest()).reply.header.member_id)

    def close(self):
        self.cluster.stop()

    def learn(self, name, member_id):
        self.names[member_id] = name
        self.ids[name] = member_id

    def leader(self):
        """The name of the leader, once all agree."""
        over = member.deadline()
        while not over():
            said = [client.call("Status", rpc.StatusRequest()) for client in self.clients.values()]
            leaders = {answer.reply.leader for answer in said if answer.ok}
            if all(answer.ok for answer in said) and len(leaders) == 1 and leaders != {0}:
                return self.names[leaders.pop()]
            time.sleep(0.05)
        raise Mismatch("no leader")

    def catch_up(self, name):
        """Waits until this member has applied all that is committed."""
        over = member.deadline()
        while not (answer := self.clients[name].call("Range", rpc.RangeRequest(key=b"k"))).ok:
            if over():
                raise Mismatch(f"{name} serves no read: {answer}")
            time.sleep(0.01)

    def take_office(self):
        """A new leader ignores changes of members until it has applied all that is in its log, and
        whoever asked for them waits in vain."""
        self.catch_up(self.leader())

    def lead(self, name):
        """Makes this member the leader."""
        over = member.deadline()
        while (leader := self.leader()) != name:
            if over():
                raise Mismatch(f"{leader} leads, and not {name}")
            self.clients[leader].call("MoveLeader", rpc.MoveLeaderRequest(targetID=self.ids[name]))
            self.take_office()

    def change(self, to, name, request):
        """Sends a membership change. Only etcd gets another try after a timeout."""
        for _ in range(self._tries):
            answer = self.clients[to].call(name, self.request(request))
            if not member.StockEtcd.may_have_dropped_change(answer.text):
                break
        if answer.ok:
            self.settle(answer.reply)
        return answer

    def settle(self, reply):
        """Waits until every member lists what this reply to a change does: lists are local."""
        over = member.deadline()
        for client in self.clients.values():
            while True:
                listed = client.call("MemberList", rpc.MemberListRequest())
                if listed.ok and list(listed.reply.members) == list(reply.members):
                    break
                if over():
                    raise Mismatch(f"not all members hear of the change:\n{wire.show(reply)}")
                time.sleep(0.01)

    def request(self, request):
        """With the ids and URLs of this side in the place of names."""
        made = copy.deepcopy(request)
        for field in ("ID", "memberID", "targetID"):
            if hasattr(made, field) and getattr(made, field):
                setattr(made, field, self.ids[_name_of(getattr(made, field))])
        if hasattr(made, "peerURLs"):
            actual = {name: url for url, name in self.urls.items()}
            made.peerURLs[:] = [actual.get(url, url) for url in made.peerURLs]
        return made

    def readable(self, answer):
        """The answer with names; members carry theirs before what they call themselves."""
        reply = answer.reply
        if reply is None:
            return answer
        listed = list(getattr(reply, "members", []))
        if [m.ID for m in listed] != sorted(m.ID for m in listed):
            raise Mismatch(f"members are not ordered by id:\n{wire.show(reply)}")
        added = [reply.member] if hasattr(reply, "member") else []
        if any(m not in listed for m in added):
            raise Mismatch(f"the new member is not among the members:\n{wire.show(reply)}")
        for m in listed + added:
            m.name = f"{self.names.get(m.ID, 'new')}, called {m.name}"
            m.peerURLs[:] = [self.urls.get(url, url) for url in m.peerURLs]
            m.ID = 1
        if listed:
            ordered = sorted(listed, key=lambda m: m.name)
            copies = [copy.deepcopy(m) for m in ordered]
            del reply.members[:]
            reply.members.extend(copies)
        if hasattr(reply, "errors"):  # of Status: one for each alarm
            reply.errors[:] = [re.sub(r"\d+", lambda found: self.names[int(found[0])], text)
                               for text in reply.errors]
        for alarm in getattr(reply, "alarms", []):
            alarm.memberID = _number_of(self.names[alarm.memberID])
        return answer


# Requests are protobuf messages, whose ids are numbers: names become numbers and back.
_numbers = {}


def _number_of(name):
    return _numbers.setdefault(name, 1_000 + len(_numbers))


def _name_of(number):
    return next(name for name, known in _numbers.items() if known == number)


class Run:
    """One seed."""

    def __init__(self, seed, sides, trace):
        self._random = random.Random(seed)
        self._seed = seed
        self._sides = sides
        self._pool = ThreadPoolExecutor(len(sides))
        self._trace = trace
        self._extras = []   # members that were added and never started: (name, whether a learner)
        self._removed = []
        self._made = 0
        self.changes = 0

    def step(self):
        weights = [(6, self._add), (4, self._remove), (3, self._update), (3, self._promote),
                   (4, self._list), (3, self._move_leader), (3, self._status), (4, self._alarm),
                   (2, self._hash), (2, self._put)]
        make = self._random.choices([make for _, make in weights],
                                    [weight for weight, _ in weights])[0]
        make()

    def clean_up(self):
        """Back to the three first members and no alarm."""
        for name, _ in list(self._extras):
            self._remove_extra(name)
        for name in [*FIRST, "unknown", *self._removed]:
            self.ask("m0", "Alarm", rpc.AlarmRequest(action=2, memberID=_number_of(name), alarm=1))

    def on_both(self, do):
        """What it returns for each of the clusters, which work at the same time."""
        return list(self._pool.map(do, self._sides))

    def lead(self, name):
        self.on_both(lambda side: side.lead(name))

    def ask(self, to, name, request):
        """Sends it to that member of both clusters; the answers must be equal. Returns them."""
        def on(side):
            if name.startswith("Member") and name != "MemberList":
                return side.change(to, name, request)
            if name in _LOCAL_READS and to in FIRST:
                side.catch_up(to)
            answer = side.clients[to].call(name, side.request(request))
            if name == "MoveLeader" and answer.ok:
                side.take_office()
            return answer
        answers = self.on_both(on)
        if self._trace:
            print(f"{name} to {to}: {answers[1].code} {answers[1].text}\n{wire.show(request)}",
                  flush=True)
        old, new = [side.readable(copy.deepcopy(answer))
                    for side, answer in zip(self._sides, answers)]
        if name == "MemberAdd" and {old.text, new.text} == _SAME_ADDITION:
            old.text = new.text
        if name == "Status":
            leaders = [side.names.get(answer.reply.leader) for side, answer
                       in zip(self._sides, answers)]
            if leaders[0] != leaders[1]:
                raise Mismatch(f"leaders {leaders}")
        revision = self._sides[1].revision
        problem = masks.difference(request, old, new, masks.Context(revision, -1))
        if problem:
            raise Mismatch(f"{name} to {to}\n{wire.show(request)}{problem}")
        return answers

    def _anybody(self):
        return self._random.choice(FIRST)

    def _somebody(self, others=()):
        """The number of a member that is, was, or never was there."""
        names = [*FIRST, "unknown", *others, *(name for name, _ in self._extras),
                 *self._removed[-2:]]
        return _number_of(self._random.choice(names))

    # --- members

    def _add(self):
        """One voter that is never started at a time: with it 3.4.23 refuses all others, while 3.7
        asks for a majority only (CLUS-021)."""
        if any(not learner for _, learner in self._extras):
            return self._list()
        self._made += 1
        name = f"extra{self._seed}.{self._made}"
        # Nobody listens there. Each URL is used once: see _SAME_ADDITION.
        url = f"http://127.0.{self._seed % 250 + 1}.{self._made % 250 + 1}:1"
        urls = self._random.choice(
            [[url]] * 8 + [[url, url.replace(":1", ":2")], [url + "/path"], ["host"], [], [""],
                           ["ftp://127.0.0.1:1"], ["http://127.0.0.1"], ["http://m1"],
                           [url, "http://m2"]])
        learner = self._random.random() < 0.4
        answers = self.ask(self._anybody(), "MemberAdd",
                           rpc.MemberAddRequest(peerURLs=urls, isLearner=learner))
        if not answers[0].ok:
            return None
        for side, answer in zip(self._sides, answers):
            side.learn(name, answer.reply.member.ID)
        self._extras.append((name, learner))
        self.changes += 1
        return self._list()

    def _remove(self):
        if self._extras and self._random.random() < 0.5:
            return self._remove_extra(self._random.choice(self._extras)[0])
        target = self._random.choice(["unknown", *self._removed[-2:]])
        self.ask(self._anybody(), "MemberRemove", rpc.MemberRemoveRequest(ID=_number_of(target)))
        return None

    def _remove_extra(self, name):
        answers = self.ask(self._anybody(), "MemberRemove",
                           rpc.MemberRemoveRequest(ID=_number_of(name)))
        if answers[0].ok:
            self._extras = [extra for extra in self._extras if extra[0] != name]
            self._removed.append(name)
            self.changes += 1

    def _update(self):
        """Left out are URLs that are none, which 3.4.23 takes, and learners, which become voters in
        its lists by it (CLUS-011)."""
        self._made += 1
        fresh = f"http://127.0.{self._seed % 250 + 1}.{self._made % 250 + 1}:3"
        names = [name for name, learner in self._extras if not learner]
        names += ["unknown", *self._removed[-1:]]
        target = self._random.choice(names + ["m1"])
        url = "http://m1" if target == "m1" else self._random.choice([fresh, fresh, "http://m1"])
        self.ask(self._anybody(), "MemberUpdate",
                 rpc.MemberUpdateRequest(ID=_number_of(target), peerURLs=[url]))

    def _promote(self):
        asked, target = self._anybody(), self._somebody()
        if _name_of(target) in ("unknown", *self._removed):
            # Other members than the leader ask that one, in etcd until their time is over.
            self.lead(asked)
        request = rpc.MemberPromoteRequest(ID=target)
        if _name_of(target) in FIRST:
            # A new leader has yet to hear how far this one is.
            def wait(side):
                over = member.deadline()
                while not over() and "in sync" in side.change(asked, "MemberPromote", request).text:
                    time.sleep(0.01)
            self.on_both(wait)
        self.ask(asked, "MemberPromote", request)

    def _list(self):
        self.ask(self._anybody(), "MemberList",
                 rpc.MemberListRequest(linearizable=self._random.random() < 0.5))

    # --- maintenance

    def _move_leader(self):
        leader = self._anybody()
        self.lead(leader)
        asked = self._random.choice([leader, leader, self._anybody()])
        target = self._somebody()
        # etcd waits for a voter that never starts for as long as its client does.
        if (_name_of(target), False) not in self._extras:
            self.ask(asked, "MoveLeader", rpc.MoveLeaderRequest(targetID=target))

    def _status(self):
        leader = self._anybody()
        self.lead(leader)
        self.ask(self._anybody(), "Status", rpc.StatusRequest())

    def _alarm(self):
        """NOSPACE alone: with two types 3.4.23 forgets one (MAINT-014)."""
        action = self._random.choice([0, 1, 2, 2])
        request = rpc.AlarmRequest(action=action, memberID=self._somebody(), alarm=1)
        if action == 0:
            request.alarm = self._random.randrange(3)
        self.ask(self._anybody(), "Alarm", request)
        self.ask(self._anybody(), "Alarm", rpc.AlarmRequest())

    def _hash(self):
        self.ask(self._anybody(), "Hash", rpc.HashRequest())
        self.ask(self._anybody(), "HashKV", rpc.HashKVRequest(
            revision=self._random.choice([0, 0, self._sides[1].revision + 1])))

    def _put(self):
        key = b"k%d" % self._random.randrange(5)
        answers = self.ask(self._anybody(), "Put", rpc.PutRequest(key=key, value=b"v"))
        if answers[1].ok:
            self._sides[1].revision = answers[1].reply.header.revision


def promote(side, request):
    """The leader may hear a moment late that the learner has everything."""
    over = member.deadline()
    while True:
        answer = side.change("m1", "MemberPromote", request)
        if answer.ok:
            return
        if "in sync with leader" not in answer.text or over():
            raise Mismatch(f"a learner is not promoted: {answer.code} {answer.text}")
        time.sleep(0.05)


def grown(sides):
    """A learner that is started is promoted, and goes again."""
    run = Run(0, sides, False)
    run.lead("m0")
    joiners = [side.cluster.joiner() for side in sides]
    for side, joiner in zip(sides, joiners):
        side.urls[joiner.peer_url] = "http://joiner"
    answers = run.ask("m0", "MemberAdd", rpc.MemberAddRequest(peerURLs=["http://joiner"],
                                                              isLearner=True))
    for side, joiner, answer in zip(sides, joiners, answers):
        side.learn("joiner", answer.reply.member.ID)
        joiner.start()
        side.clients["joiner"] = wire.Client(joiner.endpoint)
    request = rpc.MemberPromoteRequest(ID=_number_of("joiner"))
    for side in sides:  # until it has the log
        over = member.deadline()
        while side.clients["joiner"].call("Range", rpc.RangeRequest(
                key=b"k", serializable=True)).reply.header.revision < sides[1].revision:
            if over():
                raise Mismatch("the learner gets no data")
            time.sleep(0.05)
    run.ask("joiner", "Status", rpc.StatusRequest())
    for side in sides:
        promote(side, request)
    run.ask("joiner", "MemberList", rpc.MemberListRequest())
    run.ask("m1", "MemberPromote", request)
    for side in sides:
        side.clients.pop("joiner").close()
    run.ask("m2", "MemberRemove", rpc.MemberRemoveRequest(ID=request.ID))


def run_seed(run, seed, requests):
    """The number of changes; a mismatch says how to see it again."""
    for number in range(1, requests + 1):
        try:
            run.step()
            if number == requests:
                run.clean_up()
        except Mismatch as problem:
            raise Mismatch(f"MISMATCH: seed {seed}, step {number}: {problem}\n"
                           f"Again: --seed {seed}") from problem
    print(f"seed {seed}: ok, {run.changes} changes", flush=True)
    return run.changes


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--etcdd", required=True, help="path of the etcdd binary")
    parser.add_argument("--seeds", type=int, default=20)
    parser.add_argument("--requests", type=int, default=60)
    parser.add_argument("--seed", type=int, help="only this seed")
    parser.add_argument("--trace", action="store_true", help="print every request")
    arguments = parser.parse_args()
    members.reference_or_skip()
    os.environ["ETCDD_BINARY"] = arguments.etcdd
    seeds = members.seeds_of_run(arguments.seeds) if arguments.seed is None else [arguments.seed]
    sides = []
    changes = 0
    try:
        for kind in (member.StockEtcd, member.Member):
            sides.append(Side(kind))
            sides[-1].revision = 1
        time.sleep(_ACQUAINTED_SECONDS)
        for seed in seeds:
            changes += run_seed(Run(seed, sides, arguments.trace), seed, arguments.requests)
        grown(sides)
    except Mismatch as problem:
        print(problem)
        return 1
    finally:
        for side in sides:
            side.close()
    if changes < 2 * len(seeds):
        print("too few changes of membership: the test does not say much")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
