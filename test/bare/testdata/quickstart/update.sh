roost update start out/depot --wait
roost host list
