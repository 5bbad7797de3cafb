sudo env PATH="$PATH" roost lab up --kind container --machines 4
