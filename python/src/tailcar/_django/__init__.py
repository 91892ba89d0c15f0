"""What `tailcar.django` is made of."""
