# The image holds only settings. The program is bound into it, so that a test can compile and correct it.
services:
  notes:
    image: notes
    volumes: ["./notes:/bin/notes"]
x-dacapo:
  images_from: notes.tar
