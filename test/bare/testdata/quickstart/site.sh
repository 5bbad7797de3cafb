roost site init out/mysite --name mysite --address 10.77.0.2/24 --mac 52:54:00:44:74:62
roost lab power c1 on
roost pxe serve --release 1.0.0 --seed out/mysite/site.yaml
roost release push out/depot --release 1.0.0 --current
roost lab power c2 on
until new=$(roost host list | grep -o '^new-[0-9a-f]*'); do sleep 1; done
roost host approve $new --personality worker --as worker-0 --wait 20m
