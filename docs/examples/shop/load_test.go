package main

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"shop/bank"
)

// A chaos run injects faults while TestLoad sends requests, and then uses TestChargesMatchOrders to check the data. BANK_URL is the address
// of the bank that the nodes use:
//
//	shop chaos --for 1m --set payment.bank=$BANK_URL --check 'go test -count=1 -run TestChargesMatchOrders' -- go test -count=1 -run TestLoad

// chaosEnv returns the gateway's URL and the folder of the current chaos run. Outside a run it skips the test.
func chaosEnv(t *testing.T) (url, dir string) {
	t.Helper()
	if os.Getenv("CHAOS_URL") == "" {
		t.Skip("shop chaos runs this test")
	}
	return os.Getenv("CHAOS_URL"), os.Getenv("CHAOS_DIR")
}

// account records a customer's orders in TestLoad, so that TestChargesMatchOrders can check them. Orders maps each order ID to its expected
// final status, or to "" if the order may end confirmed or cancelled.
type account struct {
	Token  string
	Orders map[string]string
}

func (a account) save(t *testing.T, file string) {
	t.Helper()
	text, err := json.Marshal(a)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(file, text, 0o600))
}

// loadAccounts reads the files that TestLoad saved, and merges the files of the same customer.
func loadAccounts(t *testing.T, dir string) (all []account) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.json"))
	require.NoError(t, err)
	for _, file := range files {
		var a account
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(text, &a))
		if at := slices.IndexFunc(all, func(b account) bool { return b.Token == a.Token }); at >= 0 {
			maps.Copy(all[at].Orders, a.Orders)
		} else {
			all = append(all, a)
		}
	}
	return all
}

// TestLoad is the workload of a chaos run: a new customer signs up and places orders. Meanwhile the first customer browses and buys, so
// that the shop gets requests even while an outage delays the sign-up.
func TestLoad(t *testing.T) {
	url, dir := chaosEnv(t)
	name := os.Getenv("CHAOS_ROUND")
	round, done := context.WithCancel(t.Context())
	var firstCustomer sync.WaitGroup
	defer firstCustomer.Wait()
	defer done()
	if earlier := loadAccounts(t, dir); len(earlier) > 0 {
		token := earlier[0].Token
		firstCustomer.Go(func() {
			t.Run("browse", func(t *testing.T) {
				for tick := time.Tick(200 * time.Millisecond); round.Err() == nil; <-tick {
					browse(&customer{t: t, url: url, token: token})
				}
			})
		})
		firstCustomer.Go(func() {
			t.Run("buy", func(t *testing.T) {
				c, bought := &customer{t: t, url: url, token: token}, make(map[string]string)
				for tick := time.Tick(200 * time.Millisecond); round.Err() == nil; <-tick {
					bought[c.placeOrder(fmt.Sprint(name, "-", len(bought)), 100).ID] = "confirmed"
				}
				account{token, bought}.save(t, filepath.Join(dir, name+"b.json"))
			})
		})
	}

	me := &customer{t: t, url: url}
	var session struct {
		Token string `json:"access_token"`
	}
	form := map[string]string{"name": "Ada", "email": "ada" + name + "@example.com", "password": "correct horse"}
	require.Contains(t, []int{http.StatusCreated, http.StatusConflict}, me.sendWithRetry("POST", "/users", form, nil)) // an earlier try may have worked
	delete(form, "name")
	require.Equal(t, http.StatusCreated, me.sendWithRetry("POST", "/sessions", form, &session))
	me.token = session.Token

	mine := account{Token: me.token, Orders: make(map[string]string)}
	for i, tick := 0, time.Tick(150*time.Millisecond); i < 6; i++ {
		mine.Orders[me.placeOrder(fmt.Sprint("paid-", i), 100+i).ID] = "confirmed"
		<-tick
	}
	mine.Orders[me.placeOrder("declined", bankMaxAmount+1).ID] = "cancelled"
	regretted := me.placeOrder("regretted", 100).ID
	mine.Orders[regretted] = ""
	require.Contains(t, []int{http.StatusOK, http.StatusConflict}, me.sendWithRetry("POST", "/orders/"+regretted+"/cancel", nil, nil)) // the order may already be confirmed
	mine.save(t, filepath.Join(dir, name+".json"))
}

func browse(c *customer) {
	require.Equal(c.t, http.StatusOK, c.sendWithRetry("GET", "/orders", nil, nil))
}

// sendWithRetry sends a request and returns the HTTP status. It retries after a 503, a 504 or no response.
func (c *customer) sendWithRetry(method, path string, body, out any) (code int) {
	c.t.Helper()
	require.Eventually(c.t, func() bool {
		code = c.send(method, path, "", body, out)
		return code != 0 && code != http.StatusServiceUnavailable && code != http.StatusGatewayTimeout
	}, retryTimeout, 20*time.Millisecond, "%s %s", method, path)
	return code
}

// TestChargesMatchOrders checks that no order is lost, and that the bank charged each confirmed order once and no other order at all.
func TestChargesMatchOrders(t *testing.T) {
	url, dir := chaosEnv(t)
	accounts := loadAccounts(t, dir)
	require.NotEmpty(t, accounts)
	var orders []placedOrder
	for _, a := range accounts {
		own := (&customer{t: t, url: url, token: a.Token}).listOrders()
		require.Len(t, own, len(a.Orders))
		for _, o := range own {
			require.Contains(t, a.Orders, o.ID)
			require.NotEqual(t, "created", o.Status, "order %s", o.ID)
			if want := a.Orders[o.ID]; want != "" {
				require.Equal(t, want, o.Status, "order %s", o.ID)
			}
		}
		orders = append(orders, own...)
	}
	bankClient := &customer{t: t, url: os.Getenv("BANK_URL")}
	var wrong string
	for deadline, tick := time.Now().Add(5*time.Second), time.Tick(200*time.Millisecond); time.Now().Before(deadline); <-tick {
		var payments map[string]bank.Payment
		require.Equal(t, http.StatusOK, bankClient.send("GET", "/payments", "", nil, &payments))
		if wrong = describeWrongCharge(orders, payments); wrong == "" {
			return
		}
	}
	t.Fatal(wrong)
}

// describeWrongCharge describes the first order with a wrong number of charges, or returns "". A payment belongs to an order if its
// reference begins with the order's ID.
func describeWrongCharge(orders []placedOrder, payments map[string]bank.Payment) string {
	for _, o := range orders {
		charges := 0
		for reference, p := range payments {
			if strings.HasPrefix(reference, o.ID) {
				charges += p.Charges
			}
		}
		if charges > 1 || (charges == 1) != (o.Status == "confirmed") {
			return fmt.Sprintf("order %s is %s, and the bank has charged it %d times", o.ID, o.Status, charges)
		}
	}
	return ""
}
