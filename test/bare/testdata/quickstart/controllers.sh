for n in 1 2; do
  roost lab power c$((n + 2)) on
  until new=$(roost host list | grep -o '^new-[0-9a-f]*'); do sleep 1; done
  roost host approve $new --personality controller --as controller-$n --root-key out/mysite/root.key --wait 20m
done
roost site status
