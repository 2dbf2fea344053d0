package main

// environmentHelp ends the help of every command that needs masters.
const environmentHelp = `

Settings that your services need too can come from the environment: --key-prefix
from REDLOCK_KEY_PREFIX, --tls-ca from REDLOCK_TLS_CA, and so on. A flag wins over
its variable. REDLOCK_USER and REDLOCK_PASSWORD are for masters without a password
in their URL.

A master is one of these; for TLS, replace redis with rediss:
  host:port
  redis://[user:password@]host[:port][/db]    (or valkey://)
  unix:///path
  redis+sentinel://host:port[/db]?master_name=NAME[&addr=host:port]...
  redis+cluster://[user:password@]host:port[?addr=host:port]`

const runUse = "run [flags] NAME... -- CMD [ARG...]"

const runLong = `Run CMD while holding the lock NAME, and release the lock when CMD has ended. CMD
is executed as it is given, without a shell; a script without #! is run by /bin/sh.
Durations are written as 500ms, 30s, 5m, 2h or 1d.

A majority of the masters must answer. So use 3, of which 1 may fail, or 5, of
which 2 may fail.

What runs at the same time:
  NAME              one command
  NAME NAME...      one command for each NAME: you get all of these locks, or none
  --permits K NAME  up to K commands
  --shared NAME     any number of commands with --shared
  --writer NAME     one command, and none with --shared

A plain NAME, --permits, and --shared with --writer are three different locks, even
if the NAME is the same. So use the same flags everywhere, and the same K.

With --fair, those who wait get the lock in the order in which they came, if all of
them use --fair. With --permits, --shared and --writer this is always so.

With --min-hold, the lock stays taken if CMD ends sooner. So a host whose clock is
a little behind does not run a short job again. It does not apply if CMD cannot be
started.

The lock is extended while CMD runs. If redlock dies, the lock is free after --ttl.

If you have 3 masters or more, one that has restarted does not vote until the locks
that it may have forgotten have ended. The other masters know when that is. If too
few of them answer, it takes --max-ttl.

CMD finds in its environment:
  REDLOCK_NAME    the NAME; several are sorted, with commas between them
  REDLOCK_TOKEN   the fencing token. It is greater than that of every earlier
                  holder, so that storage can refuse late writes. With --permits
                  and --shared it is of no use, as holders work side by side.
  REDLOCK_PERMIT  with --permits: the number of the permit, from 0
  REDLOCK_HOLDER  the id of the holder. Whoever knows it can release the lock.
REDLOCK_NODES and REDLOCK_PASSWORD are removed. If CMD runs redlock itself, it must
use --node.

Signals: redlock passes INT, TERM, HUP and QUIT on to the process group of CMD, and
USR1 and USR2 to CMD alone. If systemd has sent the signal to all processes, redlock
does not repeat it. (To find this out, it starts a process called "cat".) CMD gets
the terminal when it reads from it. Ctrl-Z does not stop CMD, as it would still block
the others.

Processes that CMD leaves running get --kill-after to finish under the lock. Then
redlock kills them and releases the lock. On Linux that includes other process groups,
such as a step under timeout; these get TERM first if CMD ended after a signal.
redlock does not stop processes that were started with setsid or that run as another
user, by sudo for example.

If the lease cannot be extended in time, CMD gets TERM, and later KILL, so that it is
gone before somebody else gets the lock. --kill-after is the time between the two. It
is cut to a third of --ttl, as the rest is needed for extending the lease. --max-hold
works in the same way: TERM comes early enough for CMD to be gone by then.

If the lock is lost already, or redlock itself was paused for too long, CMD gets KILL
at once. Only the fencing token protects your data from what it writes until then.

If redlock is killed, the system kills CMD too: on Linux without the processes that
CMD has started, on Windows with them. Elsewhere CMD goes on without the lock.

Exit codes:
  64        the command line, the lock's name or a master's URL is not acceptable
  69        no quorum: too few masters gave a usable answer, or the vote stayed split
  75        somebody else holds the lock (-E sets another code)
  124       the lock was lost or --max-hold was reached, and CMD was ended
  126, 127  CMD cannot be executed, or was not found
  128+N     signal N has ended CMD, or redlock while it waited for the lock. After
            INT, TERM and HUP a script that runs redlock ends too.
  other     the exit code of CMD`

const runExample = `  # Use 3 or 5 independent masters. In the environment, ps does not show them.
  export REDLOCK_NODES=redis://10.0.0.1,redis://10.0.0.2,redis://10.0.0.3

  # Wait as long as it takes.
  redlock run migrate -- ./manage.py migrate

  # From cron on several hosts: run it on one of them, for an hour at most.
  # The others skip it, and print nothing that cron would mail.
  redlock run --wait 0 -q -E 0 --min-hold 1m --max-hold 1h nightly -- /usr/local/bin/nightly

  # Three at a time; many readers or one writer; two locks at once.
  redlock run --permits 3 render -- ./render scene.blend
  redlock run --shared catalog -- ./export
  redlock run --writer catalog -- ./import
  redlock run orders invoices -- ./close-month

  # Wait for a minute at most. For a pipe you need a shell.
  redlock run --wait 1m reports -- sh -c 'make-report | mail -s report ops'`
