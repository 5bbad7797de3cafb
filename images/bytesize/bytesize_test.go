package bytesize_test

import (
	"fmt"

	"roost/images/bytesize"
)

func Example() {
	for _, n := range []int64{0, 999, 2_500_000, -83_000_000, 4 << 30} {
		fmt.Printf("%s, %s\n", bytesize.Decimal(n), bytesize.Binary(n))
	}
	// Output:
	// 0 B, 0 B
	// 999 B, 999 B
	// 2.5 MB, 2.4 MiB
	// -83 MB, -79 MiB
	// 4.3 GB, 4 GiB
}
