"""Code that all plots share: the `theme`, captions, fonts, ticks, legends and `image_files`."""
