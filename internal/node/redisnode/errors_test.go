package redisnode

import (
	"errors"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/script"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestClassifyError_TransientOrPermanent(t *testing.T) {
	for text, wantPermanent := range map[string]bool{
		"LOADING Redis is loading the dataset in memory":                                    false,
		"BUSY Redis is busy running a script":                                               false,
		"OOM command not allowed when used memory > 'maxmemory'.":                           false,
		"MISCONF Redis is configured to save RDB snapshots":                                 false,
		"READONLY You can't write against a read only replica.":                             false,
		"CLUSTERDOWN The cluster is down":                                                   false,
		"TRYAGAIN Multiple keys request during rehashing of slot":                           false,
		"ERR max number of clients reached":                                                 false,
		"ERR Error running script (call to f_1): @user_script:1: -OOM command not allowed":  false,
		"ERR READONLY You can't write against a read only replica.":                         false,
		"ERR no upstream host":                                                              false,
		"upstream failure":                                                                  false,
		"ERR invalid password":                                                              true,
		"ERR The user executing the script can't run this command or subcommand":            true,
		"ERR ACL failure in script: No permissions to access a key":                         true,
		"ERR This Redis command is not allowed from script script: 53aa, on @user_script:1": true,
		"ERR This Valkey command is not allowed from script":                                true,
		"@user_script:1: This Redis command is not allowed from scripts":                    true,
		"ERR Unknown command called from script":                                            true,
		"ERR Unknown Redis command called from script":                                      true,
		"ERR DB index is out of range":                                                      true,
		"NOAUTH Authentication required.":                                                   true,
		"WRONGPASS invalid username-password pair or user is disabled.":                     true,
		"NOPERM User x has no permissions to run the 'evalsha' command":                     true,
		"WRONGTYPE Operation against a key holding the wrong kind of value":                 true,
		"MOVED 3999 127.0.0.1:6381":                                                         true,
		"CROSSSLOT Keys in request don't hash to the same slot":                             true,
		"ERR unknown command 'evalsha'":                                                     true,
	} {
		if replied, permanent := classifyError(script.ReplyError(text)); !replied || permanent != wantPermanent {
			t.Errorf("%s: answered %v, permanent %v, want permanent %v", text, replied, permanent, wantPermanent)
		}
	}
	for _, err := range []error{nil, redis.Nil, errors.New("EOF"), redis.ErrClosed} {
		if replied, _ := classifyError(err); replied {
			t.Errorf("%v was taken for a server's error", err)
		}
	}
}

// Each server words these errors differently; make servers runs this test against several.
func TestClassifyError_CommandRefusedInScript(t *testing.T) {
	t.Parallel()
	for name, args := range map[string][]string{
		"disabled":  {"--rename-command", "TIME", ""},
		"forbidden": {"--rename-command", "TIME", "", "--rename-command", "SAVE", "TIME"}, // scripts may not call SAVE
	} {
		v := nodetest.Ask(openNode(t, redistest.Start(t, 1, args...)[0]), op(node.Acquire, "x", "a"))
		if !v.Permanent || !strings.Contains(v.Err.Error(), "script") {
			t.Errorf("%s: %+v, want a permanent error from the script", name, v)
		}
	}
}
