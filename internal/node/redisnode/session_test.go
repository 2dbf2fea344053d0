package redisnode

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
)

// A new version of go-redis may add options that newSessionClient must copy, such as another way to authenticate.
func TestSessionClient_KnowsEveryOption(t *testing.T) {
	known := strings.Fields(`
		Network Addr NodeAddress ClientName Dialer OnConnect Protocol Username Password CredentialsProvider
		CredentialsProviderContext StreamingCredentialsProvider DB MaxRetries MinRetryBackoff MaxRetryBackoff
		DialTimeout DialerRetries DialerRetryTimeout DialerRetryBackoff ReadTimeout WriteTimeout
		ContextTimeoutEnabled ReadBufferSize WriteBufferSize PipelineReadBufferSize PipelineWriteBufferSize
		PipelinePoolSize AutoPipelineOptions PoolFIFO PoolSize MaxConcurrentDials PoolTimeout MinIdleConns
		MaxIdleConns MaxActiveConns ConnMaxIdleTime ConnMaxLifetime ConnMaxLifetimeJitter TLSConfig Limiter
		DisableIndentity DisableIdentity IdentitySuffix UnstableResp3 PushNotificationProcessor
		FailingTimeoutSeconds MaintNotificationsConfig ClientSideCacheConfig ClientSideCache ClientSideCacheStrategy
		ClientSideCacheRefreshOnInvalidate ClientSideCacheCoalesceMisses ClientSideCacheInvalidationBatchWindow
		AuthEmptyPassword PipelineMinIdleConns ConnMaxLifetimeReapInterval OTelRecorder ClientSideCacheTrackingMode
		ClientSideCacheable CommandMetadata`)
	for _, f := range reflect.VisibleFields(reflect.TypeFor[redis.Options]()) {
		if f.IsExported() && !slices.Contains(known, f.Name) {
			t.Errorf("redis.Options.%s is new: does a session client need it?", f.Name)
		}
	}
}

func TestSessionClient_KeepsAuthEmptyPassword(t *testing.T) {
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
		t.Error("the session client would log in as the default user")
	}
}
