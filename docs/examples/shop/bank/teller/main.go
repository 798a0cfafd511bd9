// Command teller runs the fake bank as an HTTP server, for the payments tutorial. For the first 20 seconds it runs each request but
// withholds the response, which gives you time to kill the shop during a payment.
package main

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"sync"
	"time"

	"shop/bank"
)

func main() {
	addr := flag.String("addr", "127.0.0.1:9090", "address to listen on")
	silent := flag.Duration("silent", 20*time.Second, "how long to withhold responses, counted from the first request")
	flag.Parse()
	var firstRequest sync.Once
	var silentUntil time.Time
	b := &bank.Bank{InjectFault: func(phase, step, orderID string) int {
		if phase == "before" {
			return 0
		}
		firstRequest.Do(func() { silentUntil = time.Now().Add(*silent) })
		if wait := time.Until(silentUntil); wait > 0 {
			fmt.Println(orderID, step, "(done, response withheld)")
			<-time.After(wait)
			return http.StatusGatewayTimeout
		}
		fmt.Println(orderID, step)
		return 0
	}}
	server := &http.Server{Addr: *addr, Handler: b, ReadHeaderTimeout: time.Second}
	fmt.Fprintln(os.Stderr, server.ListenAndServe())
	os.Exit(1)
}
