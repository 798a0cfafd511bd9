package contract_test

import (
	"context"
	"fmt"

	"holon/transport/contract"
)

func ExamplePrincipalOf() {
	mayEdit := func(ctx context.Context, owner string) bool {
		who := contract.PrincipalOf(ctx)
		return !who.Anonymous() && (who.Subject == owner || who.Admin())
	}

	anonymous := context.Background()
	ada := contract.WithPrincipal(anonymous, contract.Principal{Subject: "ada"}) // the gateway does this for a valid token
	fmt.Println(mayEdit(ada, "ada"), mayEdit(ada, "bob"), mayEdit(anonymous, "ada"))
	// Output: true false false
}

func ExampleTopic() {
	type Invoice struct {
		ID      string
		Version int64
	}
	wasPaid := contract.Topic[Invoice]{
		Name: "invoice.paid", Schema: 1,
		Key:     func(i Invoice) string { return i.ID },
		Version: func(i Invoice) int64 { return i.Version },
	}

	fact := wasPaid.Fact(Invoice{ID: "A-17", Version: 2}) // for Outbox.Publish
	fmt.Println(fact.Topic, fact.Key, fact.Version)
	// Output: invoice.paid A-17 2
}

// A page ends with a cursor, which the client sends back to get the items after it.
func ExampleEncodeCursor() {
	cursor := contract.EncodeCursor("invoices", "A-17")

	after, err := contract.DecodeCursor("invoices", cursor)
	fmt.Println(after, err)
	_, err = contract.DecodeCursor("orders", cursor)
	fmt.Println("refused by another list:", err != nil)
	// Output:
	// A-17 <nil>
	// refused by another list: true
}
