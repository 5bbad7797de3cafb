- area: Other programs
  kinds:
    - id: custom
      title: Program reports a problem
      entity: host/program
      means: An operator, or a program that is not part of Roost, raised this alarm.
      effect: The impact depends on the problem, which the alarm's text describes.
      remedy:
        - do: Follow the instructions in the alarm, if it has any.
        - do: If it has none, read the host's recent warnings.
          run: roost host logs HOST --priority warning
      independent: true

    - id: alarms-merged
      title: Too many alarms
      entity: host
      severity: warning
      means: One source raised more alarms than the site can store.
      effect: The most severe alarms are listed. The others are only counted.
      remedy:
        - do: Fix the listed alarms, after which the others appear.
          run: roost alarm list --all
      independent: true
