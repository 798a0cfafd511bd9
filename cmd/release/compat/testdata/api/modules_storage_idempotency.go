package idempotency

import "context"
import "holon/transport/contract"
import "reflect"
import "log/slog"
import "holon/modules/storage"
import "time"

func Do[Reply any](ctx context.Context, s *Store, operation string, once contract.Once, change func(context.Context) (Reply, error)) (reply Reply, replayed bool, err error)

func Find[Reply any](ctx context.Context, s *Store, operation string, once contract.Once) (reply Reply, found bool, err error)

func New(db *storage.DB, log *slog.Logger) *Store

func NewOnTable(db *storage.DB, table string, log *slog.Logger) *Store

type Store struct {
	_ [0]func() // no ==
}

func (*Store) SetHistory(removedFields func(reflect.Type) []string) (table string)
func (*Store) SkipClaims()
func (*Store) Start(ctx context.Context) error
func (*Store) Stop()

const TTL time.Duration = 86400000000000
