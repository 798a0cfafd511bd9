package eventlog_test

import "holon/modules/storage"

// Without this file, the differential tests also compile against release 0.4, which lacks these calls.
func init() { execOneFunc, transactAtFunc = storage.ExecOne, storage.TransactAt }
