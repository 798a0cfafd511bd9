package order

import "context"
import "holon/transport/contract"
import "time"

var Cancel contract.Method[ChangeRequest, Result]

const Cancelled Status = "cancelled"

type ChangeRequest struct {
	ID   string
	Once contract.Once
}

var Confirm contract.Method[ChangeRequest, Result]

const Confirmed Status = "confirmed"

var Contract contract.Contract

const Created Status = "created"

type Customers interface {
	FindKnown(ctx context.Context, r UserIDs) (UserIDs, error)
}

var FindKnown contract.Method[UserIDs, UserIDs]

var Get contract.Method[GetRequest, Order]

type GetRequest struct {
	ID string
}

type Item struct {
	SKU       string
	Quantity  int64
	UnitPrice int64
}

var List contract.Method[ListRequest, Page]

type ListRequest struct {
	UserID string
	Status Status
	Cursor string
	Limit  int
}

const MaxItems = 100

const MaxSKU = 64

type Order struct {
	ID        string
	UserID    string
	Status    Status
	Currency  string
	Items     []Item
	Total     int64
	CreatedAt time.Time
	UpdatedAt time.Time
	Version   int64
}

type Page struct {
	Items      []Order
	NextCursor string
}

var Place contract.Method[PlaceRequest, Result]

type PlaceRequest struct {
	Currency string
	Items    []Item
	Once     contract.Once
}

type Result struct {
	Order    Order
	Replayed bool
}

type Service interface {
	Cancel(ctx context.Context, r ChangeRequest) (Result, error)
	Confirm(ctx context.Context, r ChangeRequest) (Result, error)
	Get(ctx context.Context, r GetRequest) (Order, error)
	List(ctx context.Context, r ListRequest) (Page, error)
	Place(ctx context.Context, r PlaceRequest) (Result, error)
}

type Status string

type UserIDs struct {
	IDs []string
}

var WasCancelled contract.Topic[Order]

var WasConfirmed contract.Topic[Order]

var WasCreated contract.Topic[Order]
