/* The protocol of src/Regions. The region us is active, and eu is the standby. Tests/Models.Tests checks all variants.
 *
 * Time passes between any two steps, so any process can stall, or die and be replaced, and any request can be late.
 * A request that changes the witnesses reaches any subset of the three.
 *
 * Scenarios:    SWITCH   An operator switches to eu.
 *               PROMOTE  An operator promotes eu without accepting a loss, while us may continue.
 *               WIPE     An operator promotes eu, and one witness loses its data.
 *               RESTART  The primary of us restarts with all its data, with an older stamp, or empty.
 * Each definition that starts with NO_ removes one guard.
 *
 * Not modelled: Sentinel failovers, failbacks, clock steps, and the lease of an operation, which safety does not need.
 * Each region has one server here, and at most one witness loses its data. Tests/Regions.Tests covers the choice among
 * several servers, the permit of a former primary, and the loss of all witnesses.
 * Epochs are unique here, because one counter creates them. A request reaches its witnesses in one step. */

#define US 0
#define EU 1
#define NOBODY 2
#define TTL 1                  /* LeaseTtl, in ticks. A tick can occur between any two steps. */
#define LAST_EPOCH 6           /* The first epoch is 2. New epochs are even, and a hand-over takes the next odd one. */
#if defined(PROMOTE) || defined(RESTART)
#define LAST_STAMP 2
#else
#define LAST_STAMP 1
#endif

/* The properties. A violation is reported as (NUMBER==0). */
#define ONE_WRITER 1           /* The two regions never accept writes at the same time. */
#define LOSSLESS_SWITCH 2      /* After a switch, eu has every write that us has acknowledged. */
#define STAYS_REPLACED 3       /* Once eu has accepted a write, us accepts none. */
#define STANDBY_KEEPS_DATA 4   /* The standby never copies a primary that has less data. */
#define IN_SYNC 5              /* A standby that is promoted without consent has the stamp that the witnesses recorded. */
#define WRITER_HAS_DATA 6      /* A primary that has less data than the standby accepts no write. */
#define CHECK(property, condition) if :: !(condition) -> assert(property == 0) :: else fi

/* The witnesses: the keys of witness.lua. A record of 0 means that the witness is empty. Its timer then delays its admission. */
byte holder[3] = US, timer[3] = TTL, promised[3] = 2, record[3] = 2, recordedStamp[3] = 1;
byte clock = 2;
bit regionOf[LAST_EPOCH + 2];

/* The primary of us, and the main replica of eu. */
bool isPrimary[2], isClosed, isBehind;
byte permit[2], epoch[2] = 2, stamp[2] = 1;
bit runId, stampWriter;        /* The process of the primary of us, and the process that wrote its stamp. */
bool isLinked = true, primaryHasPassword, standbyHasPassword, mustAskStandby;

byte valid[3];                 /* RegionLease.ValidUntil of each process */
bool isPlanned, isReplaced;    /* These and the next one exist only for the properties. */
byte leasedStamp = 1;
hidden byte i, votes, swapped;
byte reached;                  /* The witnesses that the current request reaches, as bits */

#ifdef NO_WRITER_CHECK
#define IS_CHECKED true
#else
#define IS_CHECKED (stampWriter == runId)
#endif
#define WRITABLE(r) (isPrimary[r] && permit[r] > 0 && (r == EU || (!isClosed && IS_CHECKED)))   /* check-permit.lua */
#define IS_PRIMARY_OF(e, s) (isPrimary[US] && epoch[US] == e && stampWriter == runId && !isClosed && stamp[US] >= s)
#define NEWER(w, e, s) (record[w] > e || (record[w] == e && recordedStamp[w] > s))
#ifdef NO_EMPTY_CHECK
#define VOTER(w) (record[w] > 0 || timer[w] == 0)
#else
#define VOTER(w) (record[w] > 0)
#endif
#define REACHED(w) ((reached >> w & 1) && VOTER(w))
#ifdef NO_HOLDER_CHECK
#define FREE(w, r) true
#else
#define FREE(w, r) (holder[w] == NOBODY || holder[w] == r)
#endif

/* The witnesses are alike, so they are kept sorted. */
#define RANK(w) ((((record[w] * 8 + promised[w]) * 4 + recordedStamp[w]) * 4 + holder[w]) * 4 + timer[w])
#define SWAP(a, w) swapped = a[w]; a[w] = a[w + 1]; a[w + 1] = swapped
inline order(w) {
  if
  :: RANK(w) < RANK(w + 1) -> SWAP(record, w); SWAP(promised, w); SWAP(recordedStamp, w); SWAP(holder, w); SWAP(timer, w)
  :: else
  fi
}
inline tidy() { order(0); order(1); order(0); reached = 0 }
inline majority() {
  if
  :: VOTER(0) && VOTER(1) -> reached = 3
  :: VOTER(0) && VOTER(2) -> reached = 5
  :: VOTER(1) && VOTER(2) -> reached = 6
  fi
}
#ifdef RESTART
inline anyWitnesses() { reached = 7 }   /* This scenario is about the servers. */
#else
inline anyWitnesses() { if :: reached = 1 :: reached = 2 :: reached = 3 :: reached = 4 :: reached = 5 :: reached = 6 :: reached = 7 fi }
#endif
inline store(w, e, s) {
  if :: promised[w] < e -> promised[w] = e :: else fi;
  if :: !NEWER(w, e, s) -> record[w] = e; recordedStamp[w] = s :: else fi
}

/* RegionWitnesses.ReadAsync. The copy of the newest record can fail. */
inline read(e, s) {
  atomic {
    majority();
    d_step {
      e = 0; s = 0;
      for (i : 0 .. 2) { if :: REACHED(i) && NEWER(i, e, s) -> e = record[i]; s = recordedStamp[i] :: else fi }; skip
    };
    if :: reached = 0 :: true fi;
    d_step { for (i : 0 .. 2) { if :: REACHED(i) && record[i] < e -> store(i, e, s) :: else fi }; tidy() }
  }
}

/* RegionWitnesses.StartEpochAsync. On entry, e and s are the record that the caller has read. */
inline promise(r, e, s) {
  atomic {
    clock < LAST_EPOCH -> anyWitnesses();
    d_step {
      clock = clock + 2; regionOf[clock] = r; votes = 0;
      for (i : 0 .. 2) {
        if
#if defined(NO_RECORD_CHECK)
        :: REACHED(i) && FREE(i, r) ->
#elif defined(NO_RECORDED_STAMP_CHECK)
        :: REACHED(i) && FREE(i, r) && record[i] <= e ->
#else
        :: REACHED(i) && FREE(i, r) && !NEWER(i, e, s) ->
#endif
           promised[i] = clock; votes++
        :: else
        fi
      };
      ok = votes >= 2; e = (ok -> clock : 0); s = (ok && r == EU -> s : 0); tidy()
    }
  }
}

/* RegionWitnesses.LeaseAsync and HandOverAsync */
inline lease(r, e, s, isHandOver) {
  atomic {
    anyWitnesses();
    d_step {
      votes = 0;
      for (i : 0 .. 2) {
        if
#ifdef NO_PROMISE_CHECK
        :: REACHED(i) && (isHandOver || FREE(i, r)) ->
#else
        :: REACHED(i) && (isHandOver || FREE(i, r)) && promised[i] <= e ->
#endif
           holder[i] = r; timer[i] = TTL; store(i, e, s); votes++
        :: else
        fi
      };
      ok = votes >= 2; valid[me] = (ok -> TTL : 0);
      if :: ok && r == US && s > leasedStamp -> leasedStamp = s :: else fi;
      e = (ok -> e : 0); s = 0;
      tidy()
    }
  }
}

/* grant-permit.lua. A new stamp is optional, which keeps their number small. */
inline grant(r, e, checkedRunId) {
  atomic {
    if
#ifndef NO_RUN_ID_CHECK
    :: r == US && runId != checkedRunId
#endif
#ifndef NO_CLOSED_CHECK
    :: r == US && isClosed && epoch[US] == e
#endif
    :: !isPrimary[r] || epoch[r] > e
    :: else ->
       epoch[r] = e;
#ifdef NO_ABSOLUTE_EXPIRY
       permit[r] = TTL;
#else
       permit[r] = valid[me];
#endif
       if
       :: r == US -> isClosed = false; stampWriter = runId; if :: stamp[US] < LAST_STAMP -> stamp[US]++ :: true fi
       :: else
       fi
    fi;
    valid[me] = 0
  }
}

/* RegionPromotion.PromoteAsync */
inline promoteStandby(e) {
  atomic {
    isPrimary[EU] = true; isLinked = false; standbyHasPassword = false;
    CHECK(LOSSLESS_SWITCH, !isPlanned || !isBehind);
#ifdef PROMOTE
    CHECK(IN_SYNC, stamp[EU] >= leasedStamp);
#endif
    grant(EU, e, 0)
  }
}

/* An agent keeps no state, so a new agent is the same as a new round. Each atomic block is one request. */
#define NEXT_ROUND e = 0; s = 0; own = 0; id = 0; ok = false; valid[me] = 0; goto round
#define UNLESS_OK_NEXT_ROUND if :: ok -> ok = false :: else -> NEXT_ROUND fi

/* ActiveAgentRole.ReconcileAsync in us. It may take a new epoch at any time. */
proctype activeAgent(byte me) {
  byte e, s, own; bit id; bool ok;
round:
  atomic { read(e, s); ok = regionOf[e] == US; UNLESS_OK_NEXT_ROUND };
  atomic {
    own = stamp[US]; id = runId;
    if
    :: IS_PRIMARY_OF(e, s) -> s = 0; goto renew
    :: ok = true
    fi;
    /* RegionPromotion.RequireDataAsync */
#ifndef NO_WITNESS_STAMP_CHECK
    ok = own >= s;
#endif
#ifndef NO_STANDBY_STAMP_CHECK
    ok = ok && (!mustAskStandby || own >= stamp[EU]);
#endif
    ok = ok && clock < LAST_EPOCH; UNLESS_OK_NEXT_ROUND
  };
  atomic { if :: promise(US, e, s) :: clock == LAST_EPOCH fi; UNLESS_OK_NEXT_ROUND };
renew:
  atomic { lease(US, e, own, false); UNLESS_OK_NEXT_ROUND };
  atomic { grant(US, e, id); NEXT_ROUND }
}

#ifdef RESTART
/* RegionStandby.AttachAsync in eu */
proctype standbyAgent(byte me) {
  byte e, s, own; bit id; bool ok;
round:
  read(e, s);
  atomic {
#ifdef NO_PRIMARY_CHECK
    ok = !isLinked;
#else
    ok = !isLinked && IS_PRIMARY_OF(e, s);
#endif
    id = runId; e = 0; s = 0; UNLESS_OK_NEXT_ROUND
  };
  atomic {
    primaryHasPassword = true; standbyHasPassword = false; ok = true;
#ifndef NO_PASSWORD_RUN_ID_CHECK
    ok = runId == id;
#endif
    UNLESS_OK_NEXT_ROUND
  };
  atomic { standbyHasPassword = true; NEXT_ROUND }
}
#else
/* ActiveAgentRole.ReconcileAsync in eu, which completes a switch or promotion as soon as one witness names eu. */
proctype standbyAgent(byte me) {
  byte e, s, own; bit id; bool ok;
round:
  atomic {
    read(e, s); ok = regionOf[e] == EU; UNLESS_OK_NEXT_ROUND;
    if :: goto renew :: clock < LAST_EPOCH fi
  };
  atomic { if :: promise(EU, e, s) :: clock == LAST_EPOCH fi; UNLESS_OK_NEXT_ROUND };
renew:
  atomic { lease(EU, e, s, false); UNLESS_OK_NEXT_ROUND };
  atomic { promoteStandby(e); NEXT_ROUND }
}
#endif

/* RegionOperator.PromoteOnceAsync, with a MaxLag of zero. The agent of eu makes the steps that follow the lease. */
proctype promoter(byte me) {
  byte e, s; bool ok;
  read(e, s);
  atomic {
#ifndef NO_SYNC_CHECK
    stamp[EU] >= s;
#endif
    promise(EU, e, s); s = 0
  };
  atomic { ok -> s = stamp[EU]; lease(EU, e, s, false); e = 0; ok = false; valid[me] = 0 }
}

/* RegionSwitch.RunAsync. The agents make the same steps as its undo and its promotion, so these are left out. */
proctype switcher(byte me) {
  byte e, s; bool ok;
  atomic {
    IS_PRIMARY_OF(2, 0);
#ifndef NO_CLOSE
    isClosed = true;
#endif
    e = 3; regionOf[e] = EU
  };
#ifndef NO_CATCH_UP
  !isBehind;
#endif
  atomic { s = 1; lease(EU, e, s, true); e = 0; ok = false; valid[me] = 0 }
}

/* RegionWitnesses.AdmitAsync. The empty witness is the last one in the order. */
proctype admitter() {
  byte e, s, highest;
  record[2] == 0 && timer[2] == 0;
  atomic { read(e, s); highest = (promised[0] > promised[1] -> promised[0] : promised[1]) };
  d_step {
    record[2] == 0; record[2] = e; recordedStamp[2] = s; holder[2] = regionOf[e]; timer[2] = TTL;
#ifdef NO_PROMISE_COPY
    promised[2] = e;
#else
    promised[2] = highest;
#endif
    tidy()
  }
}

inline down(time) { time = (time > 0 -> time - 1 : 0) }

init {
  bool isWiped;
  atomic {
    isPrimary[US] = true; permit[US] = TTL;
    run activeAgent(0); run standbyAgent(1);
#if defined(SWITCH)
    isPlanned = true; run switcher(2)
#elif defined(WIPE)
    run promoter(2); run admitter()
#elif defined(PROMOTE)
    run promoter(2)
#endif
  };
  do
  :: d_step {
       for (i : 0 .. 2) { down(timer[i]); down(valid[i]); if :: timer[i] == 0 -> holder[i] = NOBODY :: else fi };
       down(permit[US]); down(permit[EU]); tidy()
     }
  :: d_step {
       WRITABLE(US) -> CHECK(ONE_WRITER, !WRITABLE(EU)); CHECK(STAYS_REPLACED, !isReplaced);
       CHECK(WRITER_HAS_DATA, stamp[US] >= stamp[EU]);
       CHECK(LOSSLESS_SWITCH, !isPlanned || !isPrimary[EU]); isBehind = isPlanned
     }
  :: d_step { WRITABLE(EU) -> isReplaced = true }
  :: d_step { isLinked -> CHECK(STANDBY_KEEPS_DATA, stamp[US] >= stamp[EU]); stamp[EU] = stamp[US]; isBehind = false }
#ifdef RESTART
  :: isLinked = false
  :: d_step { primaryHasPassword && standbyHasPassword -> isLinked = true }
  :: atomic {
       runId == 0 -> runId = 1; isLinked = false;
#ifndef NO_VOLATILE_PASSWORD
       primaryHasPassword = false;
#endif
       if
       :: true
       :: stamp[US] = 0; epoch[US] = 0; permit[US] = 0
       /* With appendfsync always, a disk does not lose only its latest writes. If it does, the standby must respond. */
       :: stamp[US] > 1 -> stamp[US]--; mustAskStandby = true
       fi
     }
#endif
#ifdef WIPE
  :: atomic {
       !isWiped -> isWiped = true;
       if :: reached = 0 :: reached = 1 :: reached = 2 fi;
       d_step {
         record[reached] = 0; promised[reached] = 0; recordedStamp[reached] = 0; holder[reached] = NOBODY; timer[reached] = TTL;
         tidy()
       }
     }
#endif
  od
}
