/* The restart guard on one master. It protects only locks within WithMaxTTL, as no other master has a copy. */
#define MASTERS 1

/*
 * Rule ASK_QUORUM: a lone master has nobody to ask, which must not count as having asked everybody.
 *
 * Rule NEVER_NEW: masters that are all empty skip their quarantine, as in a first deployment, but a lone master does
 * not. To a new client, it looks like that after every loss.
 */
#define MAY_SKIP_FALLBACK (!RULE(ASK_QUORUM) || !RULE(NEVER_NEW) && !me.lock[HOLDER])

#include "guard.pml"
