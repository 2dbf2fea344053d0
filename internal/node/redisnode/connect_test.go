package redisnode

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// tokens provides passwords that are renewed.
type tokens struct {
	mu        sync.Mutex
	password  string
	listeners []auth.CredentialsListener
}

func (p *tokens) Subscribe(l auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listeners = append(p.listeners, l)
	return auth.NewBasicCredentials("x", p.password), func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if i := slices.Index(p.listeners, l); i >= 0 {
			p.listeners = slices.Delete(p.listeners, i, i+1)
		}
		return nil
	}, nil
}

func (p *tokens) renew(password string) {
	p.mu.Lock()
	p.password = password
	listeners := slices.Clone(p.listeners)
	p.mu.Unlock()
	for _, l := range listeners {
		l.OnNext(auth.NewBasicCredentials("x", password))
	}
}

// Azure and AWS give out tokens that last for an hour or less. They close a connection when its token ends.
func TestATokenIsUsedByNewConnectionsOnly(t *testing.T) {
	s := redistest.Start(t, 1)[0]
	s.ACL(t, "x on >one ~* &* +@all")
	p := &tokens{password: "one"}
	n := serve(t, new(ServerRegistry).Open(s.Addr, &redis.Options{Addr: s.Addr, StreamingCredentialsProvider: p}, limit))
	e, _ := listen(t, n, nil)
	e.wantUp(t)
	a := newAnswers()
	works := func() {
		t.Helper()
		n.Put(call(a, node.Verify, "x", "a"))
		if v := a.next(t); v.Err != nil {
			t.Fatal(v.Err)
		}
	}
	works()
	logins := s.Calls("hello")
	s.ACL(t, "x <one >two")
	p.renew("two")
	for range 100 {
		works()
	}
	if again := s.Calls("hello") - logins + s.Calls("auth"); again != 0 {
		t.Errorf("%d logins while the connections were good", again)
	}
	for range 5 {
		if err := s.DB.Do(t.Context(), "CLIENT", "KILL", "USER", "x").Err(); err != nil {
			t.Fatal(err)
		}
		_ = e.wantDown(t)
		e.wantUp(t)
		works()
	}
	p.wantListeners(t, 1)
	_ = n.Close()
	p.wantListeners(t, 0)
}

func (p *tokens) wantListeners(t *testing.T, want int) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.listeners) != want {
		t.Errorf("%d subscriptions, want %d", len(p.listeners), want)
	}
}

func TestCredentials_ResubscribesAfterError(t *testing.T) {
	p := &tokens{password: "one"}
	s := &credentialStream{provider: p}
	for _, want := range []string{"one", "two"} {
		if _, password, err := s.latest(t.Context()); password != want || err != nil {
			t.Errorf("password %q, %v, want %q", password, err, want)
		}
		p.wantListeners(t, 1)
		p.password = "two"
		p.listeners[0].OnError(errors.New("renewal failed"))
	}
}

func TestTheUsersOnConnectLogsIn(t *testing.T) {
	s := redistest.Start(t, 1, "--requirepass", "secret")[0]
	refusal := errors.New("no ticket today")
	for _, want := range []error{nil, refusal} {
		login := func(ctx context.Context, conn *redis.Conn) error {
			return errors.Join(want, conn.Auth(ctx, "secret").Err())
		}
		n := serve(t, new(ServerRegistry).Open(s.Addr, &redis.Options{Addr: s.Addr, OnConnect: login}, limit))
		a := newAnswers()
		n.Put(call(a, node.Verify, "x", "a"))
		if v := a.next(t); !errors.Is(v.Err, want) {
			t.Errorf("%v, want %v", v.Err, want)
		}
		e, _ := listen(t, n, nil)
		if ev := e.next(t); !errors.Is(ev.err, want) {
			t.Errorf("the listener: %v, want %v", ev.err, want)
		}
	}
}

// A new version of go-redis may have options that a private client needs, such as another way to log in: see private.
func TestEveryOptionOfGoRedisIsKnown(t *testing.T) {
	known := strings.Fields(`Network Addr NodeAddress ClientName Dialer OnConnect Protocol Username Password CredentialsProvider
		CredentialsProviderContext StreamingCredentialsProvider DB MaxRetries MinRetryBackoff MaxRetryBackoff DialTimeout DialerRetries
		DialerRetryTimeout DialerRetryBackoff ReadTimeout WriteTimeout ContextTimeoutEnabled ReadBufferSize WriteBufferSize
		PipelineReadBufferSize PipelineWriteBufferSize PipelinePoolSize AutoPipelineOptions PoolFIFO PoolSize MaxConcurrentDials PoolTimeout
		MinIdleConns MaxIdleConns MaxActiveConns ConnMaxIdleTime ConnMaxLifetime ConnMaxLifetimeJitter TLSConfig Limiter DisableIndentity
		DisableIdentity IdentitySuffix UnstableResp3 PushNotificationProcessor FailingTimeoutSeconds MaintNotificationsConfig
		ClientSideCacheConfig ClientSideCache ClientSideCacheStrategy ClientSideCacheRefreshOnInvalidate ClientSideCacheCoalesceMisses
		ClientSideCacheInvalidationBatchWindow AuthEmptyPassword PipelineMinIdleConns ConnMaxLifetimeReapInterval OTelRecorder
		ClientSideCacheTrackingMode ClientSideCacheable CommandMetadata`)
	for _, f := range reflect.VisibleFields(reflect.TypeFor[redis.Options]()) {
		if f.IsExported() && !slices.Contains(known, f.Name) {
			t.Errorf("redis.Options.%s is new: does a private client need it?", f.Name)
		}
	}
}

// Each step of a connection may take the full limit: TCP, TLS, and each round trip of the handshake.
func TestADistantServerIsReached(t *testing.T) {
	web := httptest.NewTLSServer(nil) // has a certificate
	defer web.Close()
	secure := &tls.Config{
		RootCAs: x509.NewCertPool(), ServerName: "example.com", MinVersion: tls.VersionTLS12,
		DynamicRecordSizingDisabled: true, // a pipe has no buffer, so a command must come in one piece
	}
	secure.RootCAs.AddCert(web.Certificate())
	for name, byUser := range map[string]bool{"TLS": false, "TLS by the user's dialer": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const limit, step = time.Second, 900 * time.Millisecond
				dial := func(context.Context, string, string) (net.Conn, error) {
					time.Sleep(step)
					client, server := net.Pipe()
					go distant(tls.Server(server, web.TLS), step)
					return client, nil
				}
				opt := &redis.Options{Addr: "127.0.0.1:1", DB: 1, Dialer: dial}
				if byUser {
					opt.TLSConfig = secure
					opt.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
						conn, _ := dial(ctx, network, addr)
						secured := tls.Client(conn, secure)
						err := secured.HandshakeContext(ctx)
						if err != nil {
							_ = conn.Close()
						}
						return secured, err
					}
				}
				n := new(ServerRegistry).Open("far", opt, limit)
				e := &ear{events: make(chan event, 1)}
				l := n.newListener(channel, e.heard, e.state)
				if !byUser {
					n.dialer.secure, l.dialer.secure = secure, secure
				}
				c, err := n.login(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				stop := n.start(l)
				if ev := <-e.events; ev.err != nil {
					t.Errorf("the listener: %v", ev.err)
				}
				stop()
				_ = c.Close()
				time.Sleep(time.Minute) // for attempts to connect that nobody needed
			})
		})
	}
}

// handshakeReplies has the least that a server must answer, by command.
var handshakeReplies = map[string]string{
	"hello": "-ERR unknown command\r\n", "select": "+OK\r\n", "eval": "+\r\n", "ping": "+PONG\r\n",
	"subscribe": "*3\r\n$9\r\nsubscribe\r\n$9\r\nlock:wake\r\n:1\r\n",
}

// distant serves a connection over which each step takes this long.
func distant(conn net.Conn, step time.Duration) {
	defer conn.Close()
	time.Sleep(step)
	buf := make([]byte, 64<<10)
	for n, err := conn.Read(buf); err == nil; n, err = conn.Read(buf) {
		var replies strings.Builder // to one pipeline
		for word := range strings.SplitSeq(string(buf[:n]), "\r\n") {
			replies.WriteString(handshakeReplies[strings.ToLower(word)])
		}
		if replies.Len() > 0 {
			time.Sleep(step)
			_, _ = io.WriteString(conn, replies.String())
		}
	}
}

func TestPrivate_KeepsAuthEmptyPassword(t *testing.T) {
	var user, private redis.Options
	field := func(o *redis.Options) reflect.Value {
		return reflect.ValueOf(o).Elem().FieldByName("AuthEmptyPassword")
	}
	if !field(&user).IsValid() {
		t.Skip("this version of go-redis lacks the option")
	}
	field(&user).SetBool(true)
	setRecentOptions(&private, &user)
	if !field(&private).Bool() {
		t.Error("the private client would log in as the default user")
	}
}
