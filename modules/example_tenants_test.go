package modules_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/events"
)

var shopTenant = contract.ContextValue[string]{Name: "shop"}

// asAcme stands for a middleware that finds the tenant of a request.
func asAcme(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(w, r.WithContext(must(shopTenant.With(r.Context(), "acme"))))
	})
}

func ExampleTenant() {
	node := start(storeModule().With(modules.Tenant(shopTenant), modules.RouteMiddleware(asAcme)))
	defer node.stop()
	withoutMiddleware := start(storeModule().With(modules.Tenant(shopTenant)))
	defer withoutMiddleware.stop()

	fmt.Println(node.do("POST", "/buy/book"))
	fmt.Println(withoutMiddleware.do("POST", "/buy/book")[:3])
	// Output:
	// 200 {"sku":"book"}
	// 500
}

func ExampleFirstTenant() {
	_ = storeModule().With(modules.FirstTenant(shopTenant, "acme"))
}

func ExampleSharedByTenants() {
	report := modules.New(contract.Contract{Module: "report", Major: 1}, modules.Tenant(shopTenant))
	node := start(report, storeModule().With(modules.SharedByTenants()))
	defer node.stop()

	fmt.Println(node.do("POST", "/buy/book"))
	// Output: 200 {"sku":"book"}
}

func ExampleTenantOf() {
	const secret = "the secret of this example"
	received := make(chan string, 1)
	shopOf := func(p Purchase) string { shop, _, _ := strings.Cut(p.SKU, "/"); return shop }
	node := must(startWith(map[string]string{
		"inlets.supplier.topic": "store.bought", "inlets.supplier.webhook.sender": "github", "inlets.supplier.webhook.secret": secret,
	}, storeModule().With(
		modules.Inbound(wasBought), modules.TenantOf(wasBought, shopTenant, shopOf),
		modules.Job(wasBought, func(ctx context.Context, _ Purchase) error { received <- must(shopTenant.Of(ctx)); return nil }))))
	defer node.stop()

	node.postWebhook(secret, `{"sku": "acme/book"}`)
	fmt.Println(<-received)
	// Output: acme
}

func ExampleTenantOfPublisher() {
	received := make(chan string, 1)
	report := modules.New(contract.Contract{Module: "report", Major: 1}, modules.Tenant(shopTenant), modules.TenantOfPublisher(wasBought),
		modules.Job(wasBought, func(ctx context.Context, _ Purchase) error { received <- must(shopTenant.Of(ctx)); return nil }))
	node := start(report, storeModule().With(modules.SharedByTenants(), modules.RouteMiddleware(asAcme)))
	defer node.stop()

	node.do("POST", "/buy/book")
	fmt.Println(<-received)
	// Output: acme
}

func TestCorrectionAfterRestoreHasTheTenant(t *testing.T) {
	t.Parallel()
	log := make(chan string, 3)
	say := func(ctx context.Context, what string, keys ...string) {
		log <- fmt.Sprint(what, " ", must(shopTenant.Of(ctx)), keys)
	}
	provide := func(ctx context.Context, skus []string) ([]contract.Fact, error) {
		say(ctx, "provide", skus...)
		return []contract.Fact{wasBought.Fact(Purchase{SKU: skus[0]})}, nil
	}
	stock := modules.New(contract.Contract{Module: "stock", Major: 1}, modules.Tenant(shopTenant),
		modules.Subscribe(contract.Subscriber{Name: "stock.counts", Replayable: true},
			modules.On(wasBought, func(ctx context.Context, p Purchase) error {
				return storage.AfterCommit(ctx, func() { say(ctx, "count", p.SKU) })
			}),
			modules.Forget(func(ctx context.Context, skus []string) error { say(ctx, "forget", skus...); return nil })))
	store := storeModule().With(modules.RouteMiddleware(asAcme), modules.ProvideState(func() events.StateProvider { return provide }))
	defer buyAndRestore(log, stock, store).stop()
	require.Equal(t, []string{"forget acme[book]", "provide acme[book]", "count acme[book]"}, []string{<-log, <-log, <-log})
}

func TestCorrectionAfterRestoreSeesAllTenantsIfItsTopicDoes(t *testing.T) {
	t.Parallel()
	log := make(chan string, 2)
	say := func(ctx context.Context, what string) {
		_, err := shopTenant.Of(ctx)
		log <- fmt.Sprint(what, ": ", err)
	}
	topic := wasBought
	topic.ConcernsAllTenants = true
	forAll := storeContract
	forAll.Topics = []contract.AnyTopic{topic}
	provide := func(_ context.Context, skus []string) ([]contract.Fact, error) {
		return []contract.Fact{topic.Fact(Purchase{SKU: skus[0]})}, nil
	}
	store := modules.New(forAll, newService, modules.Serve(NewClient, Methods[*service]), modules.Routes(addRoutes), modules.Database(nil),
		modules.SharedByTenants(), modules.ProvideState(func() events.StateProvider { return provide }))
	stock := modules.New(contract.Contract{Module: "stock", Major: 1}, modules.Tenant(shopTenant),
		modules.Subscribe(contract.Subscriber{Name: "stock.counts", Replayable: true},
			modules.On(topic, func(ctx context.Context, _ Purchase) error {
				return storage.AfterCommit(ctx, func() { say(ctx, "count") })
			}),
			modules.Forget(func(ctx context.Context, _ []string) error { say(ctx, "forget"); return nil })))
	defer buyAndRestore(log, stock, store).stop()
	require.Contains(t, <-log, "forget: the context is for all tenants")
	require.Contains(t, <-log, "count: the context is for all tenants")
}

func TestOutletGetsTheKeyWithoutTheTenant(t *testing.T) {
	t.Parallel()
	subjects := make(chan string, 1)
	partner := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var event struct{ Subject string }
		_ = json.NewDecoder(r.Body).Decode(&event) // an error leaves the subject empty
		subjects <- event.Subject
	}))
	defer partner.Close()
	node := must(startWith(map[string]string{
		"outlets.partner.topics": "store.bought", "outlets.partner.webhook.url": partner.URL,
		"outlets.partner.webhook.secret": "whsec_" + strings.Repeat("demo", 8),
	}, storeModule().With(modules.Public(wasBought), modules.Tenant(shopTenant), modules.RouteMiddleware(asAcme))))
	defer node.stop()
	node.do("POST", "/buy/book")
	require.Equal(t, "book", <-subjects)
}
