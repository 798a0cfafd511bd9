package admin

import "holon/modules/runtime/erasure"

// ErasePath takes an erasure.Request, and replies with an erasure.Report. ErasuresPath lists the reports, and ErasurePath returns the one
// of the query's tenant. ExportPath takes an [ExportRequest].
const (
	ErasePath    = "/tenants/erase"
	ErasuresPath = "/tenants/erasures"
	ErasurePath  = "/tenants/erasure"
	ExportPath   = "/tenants/export"
)

// ErasureList is the reply of [ErasuresPath].
type ErasureList struct {
	Items []erasure.Report `json:"items"`
}

// ExportRequest asks for one page of a tenant's export.
type ExportRequest struct {
	Tenant string           `json:"tenant"`
	From   erasure.Position `json:"from,omitzero"`
}

// ExportPage is the reply to an [ExportRequest]. Next is zero after the last page.
type ExportPage struct {
	Lines []byte           `json:"lines"`
	Next  erasure.Position `json:"next,omitzero"`
}
