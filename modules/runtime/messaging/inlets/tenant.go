package inlets

import (
	"fmt"

	"holon/transport/runtime/tenancy"
)

// TenantSource is the part modules.TenantOf. Read returns the tenant of a message's data.
type TenantSource struct {
	Topic string
	Read  func(data []byte) (tenancy.Tenant, error)
}

// TenantSources are those of one module.
type TenantSources []TenantSource

// TenantOf returns the tenant of a message. It is missing if the topic has no source. A panic of the author's function becomes an error.
func (sources TenantSources) TenantOf(topic string, data []byte) (t tenancy.Tenant, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
		if err != nil {
			err = fmt.Errorf("the message names no tenant for modules.TenantOf: %w", err)
		}
	}()
	for _, s := range sources {
		if s.Topic == topic {
			return s.Read(data)
		}
	}
	return t, nil
}
