package sqliteconn

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"sync"

	"holon/modules/runtime/db/connpool"
	"holon/modules/runtime/db/portable"
)

// Pool holds the read connections of a module.
type Pool struct {
	*connpool.Pool[*Conn]
	// DB borrows a connection for each statement. It has no transactions.
	DB *sql.DB

	prepared preparedTexts
}

// NewPool returns a pool of up to size connections from a connector of SQLite's driver. The caller must call Close.
func NewPool(from driver.Connector, size int) *Pool {
	p := &Pool{}
	p.Pool = connpool.New(size, func(ctx context.Context) (*Conn, error) {
		conn, err := from.Connect(ctx)
		if err != nil {
			return nil, err
		}
		return newConn(conn.(portable.SQLiteConn), &p.prepared), nil
	})
	p.DB = sql.OpenDB(sqlConnector{p})
	p.DB.SetMaxOpenConns(size)
	p.DB.SetMaxIdleConns(size)
	return p
}

// Close closes DB and the connections. A connection that is still borrowed is closed when it comes back.
func (p *Pool) Close() error { return errors.Join(p.DB.Close(), p.Pool.Close()) }

// preparedTexts lists the statements that callers have prepared on a pool's sql.DB, and not closed yet. Each connection keeps those
// statements, however many and long they are.
type preparedTexts struct {
	mu sync.Mutex
	// users counts the open driver.Stmts of each text.
	users map[string]int
}

func (p *preparedTexts) add(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.users == nil {
		p.users = make(map[string]int)
	}
	p.users[text]++
}

func (p *preparedTexts) remove(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.users[text]--
	if p.users[text] == 0 {
		delete(p.users, text)
	}
}

func (p *preparedTexts) contains(text string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.users[text] > 0
}

func (p *preparedTexts) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.users)
}
