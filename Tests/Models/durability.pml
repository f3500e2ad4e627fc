/*
 * A write at level Replica, on one primary with two replicas. The model follows ReplicaAckPolicy.cs, and checks that the current
 * primary has the write once it is acknowledged. docs/reference/guarantees.md states the assumptions, which are marked "Assumption" here.
 *
 * Splits, freezes, broken links and restarts happen any number of times.
 *
 * Three Sentinels decide who the primary is. Two of them form the majority, and the third can be on the other side of a split.
 * With ADDRESS, a vendor takes the place of the majority, and clients get no reports.
 *
 * Clients do not affect each other, so one client and one of its writes are enough. It can restart at any time, reach any side of a
 * split, and write to any server that considers itself a primary. The writes of other clients only move the offsets.
 *
 * With NO_FSYNC (appendfsync no), a restart of the process keeps the write, and a reboot of the machine loses it.
 *
 * Each of these variants must lose the write:
 *   OLD_POLICY       a replica stops counting when it disappears, or when one Sentinel reports it
 *   NO_CONTACT       a silent replica stops counting although the Sentinels have not reached the primary since
 *   NO_OFFSET        a silent replica stops counting although its offset is higher than that of the write
 *   UNCONFIGURED     behind one address, a new process is not told the number of replicas
 *   EVERYSEC         a primary can restart without its last writes
 *   EARLY_REBOOT     with NO_FSYNC, a primary is back from a reboot before its failover
 *   UNEQUAL          server 2 has a better priority than the others
 *   KEEPS_PRIORITY   a former primary keeps its priority
 */
#define SERVERS 3
#define WRITES 2
#define FAILOVERS 2
#define NOBODY SERVERS

/* The places of a server. A frozen or crashed server is alone. */
#define MAJORITY 0
#define MINORITY 1
#define ALONE 2

#define EACH(s) for (s : 0 .. SERVERS - 1)
#define IS_PRIMARY(s) (follows[s] == s)
#define TOGETHER(a, b) (place[a] == place[b] && place[a] != ALONE)
#define REPLICATES(s, p) (s != p && follows[s] == p && linked[s] && TOGETHER(s, p))
#define THIRD(a, b) (SERVERS - a - b)

/* What Sentinel reads. A server that answers as a primary reports neither an offset nor a priority. */
#define SEEN_OFFSET(s) (IS_PRIMARY(s) -> 0 : offset[s])
#define SEEN_EXCLUDED(s) (excluded[s] && !IS_PRIMARY(s))
#define CANDIDATE(s) (s != primary && place[s] == MAJORITY && !SEEN_EXCLUDED(s))
#ifdef UNEQUAL
#define PREFERRED(s) (s == 2)
#else
#define PREFERRED(s) false
#endif

/* The servers. */
byte place[SERVERS];
byte follows[SERVERS];
bit linked[SERVERS] = { 0, 1, 1 };
byte offset[SERVERS];
bit hasWrite[SERVERS];
bit excluded[SERVERS];   /* replica-priority 0 */

/* The Sentinels. */
byte primary;            /* according to the majority */
byte replaced = NOBODY;  /* the primary before the last failover, until it is a replica */

/* The client. */
byte target;             /* the server that it writes to */
byte excused = NOBODY;   /* the replica that has stopped counting */
byte excusedOffset;      /* its offset, according to the Sentinels */
bit isOneShort;          /* ADDRESS: the address has moved, so the former primary does not count yet */

/* The write. */
mtype = { unsent, waiting, acknowledged };
mtype state = unsent;
byte writeOffset;
bit ack[SERVERS];

/* Only the assumptions use these. */
bit missing[SERVERS];    /* cut off, or behind for over a second, now or within the last 5 s */
bit outdated[SERVERS];   /* has not synchronized since the primary restarted or was replaced */
bit wasPrimary[SERVERS];
bit unnoticed[SERVERS];  /* outdated, and meanwhile cut off or still fed by a former primary */

byte writes, failovers;
byte i, other;

inline countAll() {
    excused = NOBODY;
    excusedOffset = 0
}

/* Ends each step. */
inline check() {
    EACH(i) {
        if
        :: i == primary -> skip
        :: else ->
            other = THIRD(i, primary);
            missing[i] = missing[i] || place[i] != MAJORITY;
            missing[i] = missing[i] || (place[primary] == MAJORITY && REPLICATES(other, primary) && !REPLICATES(i, primary));
            unnoticed[i] = unnoticed[i] || (outdated[i] && !wasPrimary[i] && place[i] != MAJORITY)
        fi
    }
    i = 0;
    other = 0;
    assert(state != acknowledged || hasWrite[primary])
}

/* Earlier writes are larger, so that data from an old history can have the higher offset. */
inline append(s) {
    writes++;
    offset[s] = offset[s] + (1 << (WRITES - writes))
}

inline startHistory() {
    EACH(i) {
        outdated[i] = i != primary;
#ifdef NO_FSYNC
        /* A replica that stayed with a rebooted former primary has copied its loss. A new history does not repair that. */
        unnoticed[i] = i != primary && (unnoticed[i] || (!wasPrimary[i] && missing[i]))
#else
        unnoticed[i] = i != primary && !wasPrimary[i] && missing[i]
#endif
    }
}

inline unlinkReplicasOf(s) {
    EACH(i) {
        linked[i] = linked[i] && follows[i] != s
    }
}

inline replicate(s) {
    linked[s] = true;
    offset[s] = offset[follows[s]];
    hasWrite[s] = hasWrite[follows[s]];
    ack[s] = ack[s] || (state == waiting && follows[s] == target);
    if
    :: follows[s] == primary ->
        outdated[s] = false;
        unnoticed[s] = false;
        wasPrimary[s] = false
    :: else -> unnoticed[s] = true
    fi
}

inline restart(s) {
    offset[s] = 0;
    linked[s] = false;
    unlinkReplicasOf(s);
#ifdef EVERYSEC
    hasWrite[s] = false;
#endif
    if
    :: s == primary -> startHistory()
    :: else -> missing[s] = true
    fi
}

/* Assumption: the Sentinel that promotes a replica informs the majority, and makes no server follow the former primary again. */
inline promote(s) {
    failovers++;

    /* Assumption: a missing replica is promoted only after the reports about it have expired, which takes 5 s. */
    if
    :: missing[s] -> countAll(); isOneShort = false
    :: else
    fi;
#ifndef KEEPS_PRIORITY
    excluded[primary] = true;
#endif
    wasPrimary[primary] = true;
    missing[primary] = true;
    replaced = primary;
    primary = s;
    follows[s] = s;
    linked[s] = false;
    missing[s] = false;
    startHistory()
}

/*
 * ReplicaAckPolicy.RulesOut, for replica s, according to a Sentinel at a place. A Sentinel may not have noticed yet that it has lost
 * the primary. Any replica that does not replicate may have been silent for over a second.
 */
#define IS_SILENT(s) (!REPLICATES(s, target))
#if defined(NO_CONTACT) || defined(OLD_POLICY)
#define HAS_CONTACT(at) true
#else
#define HAS_CONTACT(at) (place[target] == at)
#endif
#define IS_MISSING(s, at) (place[s] != at || (IS_SILENT(s) && (s == replaced || HAS_CONTACT(at))))
#ifdef OLD_POLICY
#define HAS_BETTER(s, o, at) true
#else
#define HAS_BETTER(s, o, at) (place[o] == at && !SEEN_EXCLUDED(o) && !(place[s] == at && PREFERRED(s)))
#endif
#define RULES_OUT(s, at) ((place[s] == at && SEEN_EXCLUDED(s)) || (IS_MISSING(s, at) && HAS_BETTER(s, THIRD(s, target), at)))

inline report(s, at) {
    missing[s] = missing[s] || (at == MAJORITY && place[target] == at && IS_SILENT(s) && s != replaced);
    excused = s;
    excusedOffset = (place[s] == at && !SEEN_EXCLUDED(s) -> SEEN_OFFSET(s) : 0)
}

/* ReplicaAckPolicy.Decide, for replica s, while the other one has the write. */
#if defined(ADDRESS) && defined(OLD_POLICY)
#define STOPPED_COUNTING(s) (!REPLICATES(s, target))
#elif defined(ADDRESS)
#define STOPPED_COUNTING(s) (excused == s || (isOneShort && (s == replaced || wasPrimary[s]) && !REPLICATES(s, target)))
#elif defined(OLD_POLICY) || defined(NO_OFFSET)
#define STOPPED_COUNTING(s) (excused == s)
#else
#define STOPPED_COUNTING(s) (excused == s && excusedOffset <= writeOffset)
#endif

#define FIRST ((target + 1) % SERVERS)
#define SECOND ((target + 2) % SERVERS)
#define IS_DURABLE ((ack[FIRST] && (ack[SECOND] || STOPPED_COUNTING(SECOND))) || (ack[SECOND] && STOPPED_COUNTING(FIRST)))

/*
 * Sentinel chooses by priority, and then by offset. Assumption: a vendor chooses like Sentinel.
 * Assumption: if a missing replica is a candidate, so is one that is not missing, and that one wins a tie.
 * Assumption: a replica that was missing when the primary restarted or was replaced, or that stayed with the former primary,
 * synchronizes before the next failover.
 */
#define OUTRANKS(s, o) (PREFERRED(s) || (!PREFERRED(o) && SEEN_OFFSET(s) > SEEN_OFFSET(o)))
#define WINS(s, o) (CANDIDATE(s) && !unnoticed[s] && (missing[s] \
    -> (CANDIDATE(o) && !missing[o] && OUTRANKS(s, o)) \
    : !(CANDIDATE(o) && OUTRANKS(o, s))))

/* A vendor also replaces a healthy primary, for maintenance. */
#ifdef ADDRESS
#define MAY_FAIL_OVER true
#else
#define MAY_FAIL_OVER (place[primary] != MAJORITY)
#endif

/* Assumption: after a reboot, a primary starts only when it has been replaced. Until then, it is alone. */
#ifdef EARLY_REBOOT
#define MAY_REBOOT(s) true
#else
#define MAY_REBOOT(s) (s != primary)
#endif

/* A write fails when its server restarts or is demoted, which leaves nothing to check. */
#define IS_WRITING_TO(s) (state == waiting && target == s)
#define IS_AWAITED(s) (state != acknowledged && s != target)

active [SERVERS] proctype server() {
    do
    /* Faults, and their end. A split can leave a replica on the side of the primary. */
    :: d_step { place[_pid] != MAJORITY -> place[_pid] = MAJORITY; check() }
    :: d_step { place[_pid] != MINORITY -> place[_pid] = MINORITY; check() }
    :: d_step { place[_pid] != ALONE -> place[_pid] = ALONE; check() }
    :: d_step { _pid != primary && place[primary] == MAJORITY -> place[_pid] = MINORITY; place[primary] = MINORITY; check() }
    :: d_step { linked[_pid] -> linked[_pid] = false; check() }
    :: d_step { !IS_WRITING_TO(_pid) -> restart(_pid); check() }
#ifdef NO_FSYNC
    :: d_step { !IS_WRITING_TO(_pid) && MAY_REBOOT(_pid) -> hasWrite[_pid] = false; restart(_pid); check() }
#endif

    /* Another client writes. */
    :: d_step { IS_PRIMARY(_pid) && writes < WRITES - (state == unsent) -> append(_pid); check() }
    :: d_step { !IS_PRIMARY(_pid) && IS_PRIMARY(follows[_pid]) && TOGETHER(_pid, follows[_pid]) -> replicate(_pid); check() }
    :: d_step {
        _pid != primary && failovers < FAILOVERS && MAY_FAIL_OVER && WINS(_pid, THIRD(_pid, primary)) ->
        promote(_pid);
        check()
    }
    /* The majority reconfigures a server. */
    :: d_step {
        place[_pid] == MAJORITY && follows[_pid] != primary && !IS_WRITING_TO(_pid) ->
        follows[_pid] = primary;
        linked[_pid] = false;
        unlinkReplicasOf(_pid);
        check()
    }
    /* Five seconds have passed since a replica caught up, so the Sentinels and the client know it. */
    :: d_step {
        place[_pid] == MAJORITY && REPLICATES(_pid, primary) && offset[_pid] == offset[primary] ->
        missing[_pid] = false;
        excluded[_pid] = false;
        replaced = (replaced == _pid -> NOBODY : replaced);
        countAll();
        check()
    }

    /* The client reconnects to this server, or a new client starts. */
    :: d_step {
        state == unsent && IS_PRIMARY(_pid) ->
        countAll();
#ifdef ADDRESS
        isOneShort = _pid != target && _pid == primary;
#endif
        target = _pid
    }
#ifdef ADDRESS
    /* Assumption: ReplicaLossTimeout is longer than the vendor needs to replace a primary and move the address. */
    :: d_step {
        IS_AWAITED(_pid) && IS_SILENT(_pid) && target == primary && place[primary] == MAJORITY ->
        missing[_pid] = true;
        /* Assumption: a vendor does not promote a replica that has been outdated for this long. */
        unnoticed[_pid] = unnoticed[_pid] || outdated[_pid];
        excused = _pid
    }
#else
    :: d_step { IS_AWAITED(_pid) && target == primary && RULES_OUT(_pid, MAJORITY) -> report(_pid, MAJORITY) }
#endif
#if defined(OLD_POLICY) && !defined(ADDRESS)
    /* The third Sentinel may name any former primary. The new policy gets the same report, but one Sentinel is no majority. */
    :: d_step { IS_AWAITED(_pid) && RULES_OUT(_pid, MINORITY) && place[target] == MINORITY -> report(_pid, MINORITY) }
#endif
#ifdef UNCONFIGURED
    :: d_step { IS_AWAITED(_pid) && state == unsent && IS_SILENT(_pid) -> excused = _pid }
#endif
    od
}

active proctype client() {
    do
    :: d_step {
        state == unsent && IS_PRIMARY(target) ->
        state = waiting;
        append(target);
        hasWrite[target] = true;
        writeOffset = offset[target]
    }
    :: d_step {
        state == waiting && IS_DURABLE ->
        state = acknowledged;
        countAll();
        isOneShort = false;
        target = 0;
        writeOffset = 0;
        EACH(i) {
            ack[i] = false
        }
        check()
    }
    od
}
