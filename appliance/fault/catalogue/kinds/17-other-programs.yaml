- area: Other programs
  kinds:
    - id: custom
      title: Program reports a problem
      entity: host/program
      means: A program that is not part of Roost raised this alarm.
      effect: The alarm quotes the program, which says what may happen.
      remedy:
        - do: Follow the instructions of the program, if the alarm has any.
        - do: If it has none, read the latest warnings of the host.
          run: roost host logs HOST --priority warning
      independent: true

    - id: alarms-merged
      title: More alarms than can be shown
      entity: host
      severity: warning
      means: One source raised more alarms than the site keeps.
      effect: The most severe ones are shown. The others are only counted.
      remedy:
        - do: Solve the alarms that are shown, and others take their place.
          run: roost alarm list --all
      independent: true
