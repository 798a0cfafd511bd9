package orderfx

import "holon/modules"

func Module() modules.Module
